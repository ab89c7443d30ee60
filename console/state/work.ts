/** Work that takes a while, begun here: its end is told on whichever screen the user is by then. */
import { refreshVolumes } from './cluster.ts';
import { tellEnd, tellFailure } from './notices.ts';

/** `steps` ends with the last word; what comes before is shown by the Cluster screen, to everybody. */
export async function watch<T>(
  title: string,
  steps: AsyncIterable<T>,
  wordOf: (last: T) => string,
): Promise<void> {
  try {
    let last: T | null = null;
    for await (const step of steps) last = step;
    tellEnd(`${title}: ${last === null ? 'done' : wordOf(last)}`);
  } catch (error) {
    tellFailure(error);
  }
  void refreshVolumes();
}
