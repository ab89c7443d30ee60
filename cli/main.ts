#!/usr/bin/env node
/**
 * The entry point of the `tidemark` command. It checks the Node.js version before it loads the rest, so that
 * an old Node.js gets a clear message.
 */
import { nodeTooOld } from '../src/adapters/node-version.js';

const problem = nodeTooOld(process.versions.node);
if (problem === null) {
  void import('./program.ts');
} else {
  process.stderr.write(problem);
  process.exitCode = 1;
}
