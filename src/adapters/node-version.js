// @ts-check
/**
 * Checks that Node.js is recent enough. An older version would fail with an obscure syntax error or a missing
 * module.
 *
 * This file is plain JavaScript because the build runs it before compiling. It must stay valid for Node 12.
 */

/**
 * The minimum version. It must match `engines` in package.json.
 * @type {readonly [number, number]}
 */
export const NEEDED_NODE = [20, 19];

/**
 * Returns the error message for a version that is too old, or null if it is recent enough.
 * @param {string} version as in `process.versions.node`
 * @returns {string | null}
 */
export function nodeTooOld(version) {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [neededMajor, neededMinor] = NEEDED_NODE;
  if (major > neededMajor || (major === neededMajor && minor >= neededMinor)) return null;
  return `Tidemark needs Node.js >= ${NEEDED_NODE.join('.')}; this is ${version}.\n  Get a newer one from https://nodejs.org, or with your version manager.\n`;
}
