# shellcheck shell=bash
# logins: the company has an authority, which has signed the certificate of the client `kiosk`.

# setup
small_nodes
new=(openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256)
"${new[@]}" -subj /CN=Corp -keyout clients.key -out clients.pem
"${new[@]}" -subj /O=Corp/CN=kiosk -keyout kiosk.key -out kiosk.pem \
    -CA clients.pem -CAkey clients.key
export RAILGUN_FRONTD_TLS_CLIENT_CA=$PWD/clients.pem
start 1 --kafka --nats
export ACCOUNT_KEY=AAAQEAYEAUDAOCAJBIFQYDIOB4IBCEQTCQKRMFYYDENBWHA5DYPSAXJQ
export USER_KEY=UABAGBAFAYDQQCIKBMGA2DQPCAIREEYUCULBOGAZDINRYHI6D4QCCXVN
export LOST_KEY=UABQIBIGA4EASCQLBQGQ4DYQCEJBGFAVCYLRQGI2DMOB2HQ7EAQSEFCX
