# nginx: a web server whose key is in the cluster. Its workers are forked from a process that has used the key already.
# user: www-data

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

tool --keypairgen --key-type EC:prime256v1 --label w-key --id 51
self_signed w-key server
cat >nginx.conf <<CONFIGURATION
user $(id -un);
pid $PWD/nginx.pid;
error_log $PWD/error.log;
worker_processes 2;
env HSMCLUSTER_PROVIDER_CONF;
env SOFTHSM2_CONF;
env OPENSSL_CONF;
events {}
http {
    access_log off;
    client_body_temp_path $PWD/body;
    proxy_temp_path $PWD/proxy;
    fastcgi_temp_path $PWD/fastcgi;
    uwsgi_temp_path $PWD/uwsgi;
    scgi_temp_path $PWD/scgi;
    server {
        listen 127.0.0.1:$PORT ssl;
        ssl_certificate server.pem;
        ssl_certificate_key "engine:pkcs11:pkcs11:token=$TOKEN;object=w-key;type=private";
        location / { return 200 "served\n"; }
    }
}
CONFIGURATION
OPENSSL_CONF=$PWD/server.cnf nginx -c "$PWD/nginx.conf" -g 'daemon off;' -e "$PWD/error.log" 2>nginx.log &
server=$!
trap 'kill "$server" 2>/dev/null || true' EXIT
wait_for_port 20
step "Twenty connections"
for _ in {1..20}; do
    [[ $(curl --silent --fail --max-time 20 --cacert server.pem "https://localhost:$PORT/") == served ]] || {
        cat error.log
        fail "no answer"
    }
done
kill "$server"
wait "$server" || true
for type in privkey pubkey; do tool --delete-object --type "$type" --label w-key; done
