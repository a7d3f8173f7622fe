# Every key that a client's configuration had.
cluster: production
nodes: ["https://10.0.0.1:7200", "https://10.0.0.2:7200"]
tls: { authority: ca.pem, certificate: cms.pem, key: cms.key, passphraseFile: cms.passphrase }
tokenFile: cms.token
