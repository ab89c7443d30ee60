// Makes every name under .localhost resolve to 127.0.0.1 in this Node.js process. See localhost-names.ts.
import dns from 'node:dns';

const { lookup } = dns;
dns.lookup = (host, ...rest) => lookup(/\.localhost\.?$/i.test(host) ? '127.0.0.1' : host, ...rest);
