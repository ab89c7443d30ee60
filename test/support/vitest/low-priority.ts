/** Gives a worker and its child processes only the CPU time that other processes leave idle. */
import { readdirSync } from 'node:fs';
import { constants, getPriority, setPriority } from 'node:os';

const { PRIORITY_LOW } = constants.priority;

if (getPriority() < PRIORITY_LOW) {
  // On Linux, each thread has its own priority.
  const ids = process.platform === 'linux' ? readdirSync('/proc/self/task').map(Number) : [process.pid];
  for (const id of ids) setPriority(id, PRIORITY_LOW);
}
