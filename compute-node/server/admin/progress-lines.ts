/** Streams a long command's progress as JSON lines, and then its result. It also lists the command as an operation. */
import { hasCodeIn, MOVED } from '../../../src/base/retry-codes.ts';
import type { OperationKind, RunningOperations } from '../../operations/running-operations.ts';
import { sendLines } from './http.ts';
import { Streamed } from './route.ts';

interface Line {
  readonly kind: string;
}

interface Observer<Progress> {
  readonly onProgress: (progress: Progress) => void;
  /** Aborts when the client has gone, or has lost its permission. */
  readonly signal: AbortSignal;
}

/** How a command appears in `GET /-/operations`. */
export interface OperationListing<Progress> {
  readonly operations: RunningOperations;
  readonly kind: OperationKind;
  readonly target: string;
  /** Returns null for progress that does not say how much of the work is done. */
  amountOf(progress: Progress): { readonly done: number; readonly total: number } | null;
}

export type ProgressLine<Progress, Result> = Progress | ({ readonly kind: 'end' } & Result);

export function withProgress<Progress extends Line, Result extends object>(
  listing: OperationListing<Progress>,
  work: (watch: Observer<Progress>) => Promise<Result>,
): Streamed<ProgressLine<Progress, Result>> {
  return new Streamed(async (response, signal) => {
    const aborter = new AbortController();
    response.once('close', () => aborter.abort());
    signal?.addEventListener('abort', () => aborter.abort(signal.reason));
    await sendLines(
      response,
      linesOf((watch: Observer<Progress>) => runListed(listing, work, watch), aborter.signal),
    );
  });
}

async function runListed<Progress, Result>(
  { operations, kind, target, amountOf }: OperationListing<Progress>,
  work: (watch: Observer<Progress>) => Promise<Result>,
  watch: Observer<Progress>,
): Promise<Result> {
  const operation = operations.begin(kind, target);
  let hasReported = false;
  const onProgress = (progress: Progress): void => {
    hasReported = true;
    const amount = amountOf(progress);
    if (amount !== null) operation.progress(amount.done, amount.total);
    watch.onProgress(progress);
  };
  try {
    const result = await work({ ...watch, onProgress });
    const { total } = operation.status;
    if (total !== null) operation.progress(total, total);
    operation.end();
    return result;
  } catch (error) {
    // The request is then repeated here or at the volume's primary (at-primary.ts), and listed again.
    if (!hasReported && hasCodeIn(error, MOVED)) operations.forget(operation);
    operation.end(error);
    throw error;
  }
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
