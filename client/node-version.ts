/** The package's functions call this before they load code that an old Node.js cannot run. */
import { nodeTooOld } from '../src/adapters/node-version.js';
import { LibsqlError } from './errors.ts';

export function checkNodeVersion(): void {
  const problem = nodeTooOld(process.versions.node);
  if (problem !== null) throw new LibsqlError(problem.trimEnd(), 'UNSUPPORTED');
}
