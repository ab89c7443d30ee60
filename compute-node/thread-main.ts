/** The entry module of a SQL thread. It gives the engine its features. */
import { parentPort, workerData } from 'node:worker_threads';
import { assert } from '../src/base/assert.ts';
import { runThread } from './engine/worker/run-thread.ts';
import { THREAD_FEATURES } from './features/thread-list.ts';

assert(parentPort !== null, 'the SQL worker must run in a worker thread');
runThread(parentPort, workerData, THREAD_FEATURES);
