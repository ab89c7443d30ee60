/**
 * Works around a bug in V8 11.3 (Node.js 20), which miscompiles inlined calls from JavaScript into
 * WebAssembly. With SQLite's column readers in a hot loop, the first row with a new column type crashes the
 * process with SIGSEGV. This was seen on v20.20.2 when dumping a table of texts and then one of reals and
 * blobs, twice. Disabling the optimization prevents it.
 */
import { setFlagsFromString } from 'node:v8';

/** It is not known which V8 version drops the flag, and an unknown flag would print a warning. */
const LAST_AFFECTED_NODE_MAJOR = 20;

/** Disables the faulty optimization. Call it before SQLite runs in this process. */
export function avoidWasmInliningBug(): void {
  const major = Number(process.versions.node.split('.')[0]);
  if (major <= LAST_AFFECTED_NODE_MAJOR) setFlagsFromString('--no-turbo-inline-js-wasm-calls');
}
