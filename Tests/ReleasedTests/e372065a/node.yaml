# Every key that a node's configuration had.
cluster: production
node: 1
site: east
witness: false
join: true
stateDirectory: /var/lib/hsmcluster
listen: { peers: "10.0.0.1:7100", api: "10.0.0.1:7200", applications: "10.0.0.1:7300" }
tls: { authority: ca.pem, certificate: node.pem, key: node.key, passphraseFile: node.passphrase }
nodes:
  - { id: 1, address: "10.0.0.1:7100", api: "https://10.0.0.1:7200" }
  - { id: 2, address: "10.0.0.2:7100", api: "https://10.0.0.2:7200" }
endpoints:
  - name: hsm-a
    module: /usr/lib/primus/libprimusP11.so
    token: "pkcs11:token=PARTITION"
    pin: { credential: hsm-a.pin }
    environment: { SECUROSYS_PKCS11_CONF: ./hsm-a.cfg, MODE: fast }
    weight: 2
    priority: 1
  - name: hsm-b
    module: /m.so
    token: "pkcs11:serial=12"
    pin: { file: b.pin }
    nodes: [1, 2]
    site: west
    sessions: 16
    vendor: luna
  - { name: hsm-c, module: /m.so, token: "pkcs11:serial=13", pin: { environment: HSM_C_PIN } }
replicas: { minimum: 3, sources: 1 }
deadlines: { endpointCall: 9s, generation: 2m }
applications:
  users:
    - { name: payments, role: user, passwordHash: '$y$j9T$salt$hash' }
    - { name: auditor, role: observer, passwordHash: '$6$salt$hash' }
routing:
  deadline: 1s
  hedge: 100ms
  endpoints:
    - name: hsm-a
      standby: true
      concurrency: 8
      failures: { vendor: primus, classes: { CKR_FUNCTION_FAILED: capacity } }
softwareStore: { passphrase: { credential: store.passphrase } }
access: { bootstrap: [admin] }
revealDerivedKeys: [anna]
importMasterKeys: [carl]
limits: { requestsPerSecond: 500, applicationConnections: 100, connectionsPerClient: 10 }
audit: { signEvery: 5m }
log: { level: debug }
newAddresses: true
allowTLS12: true
keyProtection:
  allowDerivations: [0x393]
  sessionKeyFailover: false
  restrictMasterKeys: true
  ignoreAttributes: [0x80001234]
  maxStaleness: 5m
resultChecks: { masterKeys: required, sample: 7, otherKeys: required }
controlPlane:
  etcd:
    endpoints: ["https://10.0.1.1:2379", "https://10.0.1.2:2379"]
    prefix: /hsm/production/
    tls: { authority: etcd-ca.pem, certificate: node-etcd.pem, key: node-etcd.key }
    user: { name: hsmcluster, password: { file: node-etcd.password } }
