/**
 * Measures the time that a process spends, without the time that it waits for a core or a disk. A busy machine
 * therefore cannot make a trial look hung.
 */
import { readdirSync, readFileSync } from 'node:fs';

/** Linux reports CPU times in hundredths of a second. */
const TICK_MS = 10;
const SAMPLE_MS = 200;

export interface Spent {
  readonly cpuMs: number;
  /** The time in which all threads slept. */
  readonly idleMs: number;
}

/** Reports the totals periodically, until the returned function is called. Outside Linux, all time is CPU time. */
export function watchTime(pid: number, onSample: (spent: Spent) => void): () => void {
  let cpuMs = 0;
  let idleMs = 0;
  const timer = setInterval(() => {
    if (process.platform !== 'linux') cpuMs += SAMPLE_MS;
    else {
      try {
        const [user, system] = statOf(`/proc/${pid}`).slice(11);
        cpuMs = (Number(user) + Number(system)) * TICK_MS;
        const threads = readdirSync(`/proc/${pid}/task`);
        if (threads.every((id) => statOf(`/proc/${pid}/task/${id}`)[0] === 'S')) idleMs += SAMPLE_MS;
      } catch {
        // The process or one of its threads has just ended.
        return;
      }
    }
    onSample({ cpuMs, idleMs });
  }, SAMPLE_MS);
  return () => clearInterval(timer);
}

/** The fields after the program's name, which may contain spaces. The first is the state. */
function statOf(directory: string): string[] {
  const stat = readFileSync(`${directory}/stat`, 'utf8');
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}
