/** Watches a long operation that was started here, and reports its end on any screen. */
import { refreshVolumes } from './cluster.ts';
import { notifyEnd, notifyFailure } from './notices.ts';

/** The last of `steps` is the outcome. The Cluster screen shows the progress to all users. */
export async function watch<T>(
  title: string,
  steps: AsyncIterable<T>,
  wordOf: (last: T) => string,
): Promise<void> {
  try {
    let last: T | null = null;
    for await (const step of steps) last = step;
    notifyEnd(`${title}: ${last === null ? 'done' : wordOf(last)}`);
  } catch (error) {
    notifyFailure(error);
  }
  void refreshVolumes();
}
