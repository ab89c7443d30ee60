/** The one spelling of a request's target that routing, role checks, forwarding and the audit log all use. */

/** Paths that the URL parser would leave as they are. */
const PLAIN = /^\/(?!\/)[\w/~@:-]*$/;

/** Path and query, without origin, fragment, `.` and `..` segments, or repeated leading slashes. */
export function normalizeTarget(target: string): string {
  if (PLAIN.test(target)) return target;
  const relative = target.replace(/^https?:\/\/[^/?]*|^\*$/i, '');
  const { pathname, search } = new URL(`http://localhost/${relative}`);
  return pathname.replace(/^\/+/, '/') + search;
}

/** Of a parameter that is given more than once, only the first value counts. */
export function queryOf(target: string): URLSearchParams {
  const query = new URLSearchParams();
  const at = target.indexOf('?');
  for (const [name, value] of new URLSearchParams(at < 0 ? '' : target.slice(at))) {
    if (!query.has(name)) query.set(name, value);
  }
  return query;
}
