// Runs on the monitoring port, where frontd appends a call. Leads to the dashboard, also from
// bookmarks of the form /?namespace=shop#orders.

/**
 * @param {string} address the setting listen.address
 * @param {number} port for clients
 * @param {boolean} isInsecure the setting insecure_listen
 */
export function forward(address, port, isInsecure) {
  const own = address.includes(":") ? `[${address}]` : address;
  const host = ["0.0.0.0", "::"].includes(address) ? location.hostname : own;
  const isPlain = isInsecure || /^(localhost$|127\.|\[::1\])/.test(host);
  const stream = location.hash.length > 1 ? `streams/${location.hash.slice(1)}/records` : "";
  location.replace(`${isPlain ? "http" : "https"}://${host}:${port}/#/${stream}${location.search}`);
}
