/** Keeps the flags with which Node.js runs a program from breaking the threads and processes that Tidemark starts. */
import { Worker, type WorkerOptions } from 'node:worker_threads';

type Environment = Record<string, string | undefined>;

const HAS_INPUT_TYPE = /--input[-_]type/.test([...process.execArgv, process.env.NODE_OPTIONS].join(' '));

/**
 * A thread inherits every flag, and `--input-type` forbids a file as the entry point, so the thread imports the file.
 * A list of flags without that one would be refused if it had any of V8's, and an empty list would lose loaders.
 */
export function startThread(url: URL, options: WorkerOptions): Worker {
  if (!HAS_INPUT_TYPE) return new Worker(url, options);
  const entry = `import ${JSON.stringify(url.href)}`;
  return new Worker(new URL(`data:text/javascript,${encodeURIComponent(entry)}`), options);
}

/** Returns the environment for a child that runs Node.js. Under `--watch`, it would send its imports as messages. */
export function withoutNodeFlags(env: Readonly<Environment>): Environment {
  const { NODE_OPTIONS: _options, WATCH_REPORT_DEPENDENCIES: _watch, ...others } = env;
  return others;
}
