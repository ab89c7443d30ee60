/** Streams the progress of a long command as JSON lines, and then its result. */
import { sendLines } from './http.ts';
import { Streamed } from './route.ts';

interface Line {
  readonly kind: string;
}

interface Observer<Progress> {
  readonly onProgress: (progress: Progress) => void;
  /** Aborts when the client has gone. */
  readonly signal: AbortSignal;
}

export type ProgressLine<Progress, Result> = Progress | ({ readonly kind: 'end' } & Result);

export function withProgress<Progress extends Line, Result extends object>(
  work: (watch: Observer<Progress>) => Promise<Result>,
): Streamed<ProgressLine<Progress, Result>> {
  return new Streamed(async (response) => {
    const aborter = new AbortController();
    response.once('close', () => aborter.abort());
    await sendLines(response, linesOf(work, aborter.signal));
  });
}

async function* linesOf<Progress extends Line, Result extends object>(
  work: (watch: Observer<Progress>) => Promise<Result>,
  signal: AbortSignal,
): AsyncGenerator<ProgressLine<Progress, Result>> {
  const waiting: Progress[] = [];
  let wake = (): void => {};
  let isOver = false;
  const onProgress = (progress: Progress): void => {
    // A slow client gets only the newest progress.
    if (waiting.at(-1)?.kind === 'progress') waiting.pop();
    waiting.push(progress);
    wake();
  };
  const result = work({ onProgress, signal }).finally(() => {
    isOver = true;
    wake();
  });
  result.catch(() => undefined);
  while (!isOver || waiting.length > 0) {
    const next = waiting.shift();
    if (next !== undefined) yield next;
    else
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  }
  yield { kind: 'end', ...(await result) };
}
