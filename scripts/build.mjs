// @ts-check
/**
 * Implements `npm run build`. `npm start`, `npm test` `prepare` and `prepack` run it with `--if-changed`.
 * The build itself is in another file, so that an old Node.js can still load this one and print the error.
 */
import { nodeTooOld } from '../src/adapters/node-version.js';

const problem = nodeTooOld(process.versions.node);
if (problem === null) {
  import('./compile.mjs').then(({ build }) => build({ ifChanged: process.argv.includes('--if-changed') }));
} else {
  process.stderr.write(problem);
  process.exitCode = 1;
}
