/** Hooks that send a request when a component is shown, and repeat it on demand or periodically. */
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';

export interface RequestState<T> {
  /** The last response, which is kept during a reload. It is null until the first one arrives. */
  readonly value: T | null;
  /** With a `value`, this means that the value is out of date. frame/known.tsx shows each case. */
  readonly error: Error | null;
  /** When `value` arrived. */
  readonly readAtMs: number;
  readonly isWaiting: boolean;
  readonly again: () => void;
}

/**
 * Calls `request` again and discards the previous response when an element of `about` changes. When `version`
 * changes, the previous response is kept until the next one arrives.
 */
export function useRequest<T>(
  request: (signal: AbortSignal) => Promise<T>,
  about: readonly unknown[],
  version = 0,
): RequestState<T> {
  const [round, setRound] = useState(0);
  const [state, setState] = useState<Omit<RequestState<T>, 'again'>>(NOTHING);
  const again = useCallback(() => setRound((before) => before + 1), []);
  const subject = JSON.stringify(about);
  const shown = useRef(subject);
  // A layout effect sends the request immediately. An ordinary effect would wait for the next frame.
  useLayoutEffect(() => {
    const controller = new AbortController();
    const isSame = shown.current === subject;
    shown.current = subject;
    setState((before) => (isSame ? { ...before, isWaiting: true } : NOTHING));
    request(controller.signal).then(
      (value) => {
        if (!controller.signal.aborted)
          setState({ value, error: null, readAtMs: Date.now(), isWaiting: false });
      },
      (error: Error) => {
        if (!controller.signal.aborted) setState((before) => ({ ...before, error, isWaiting: false }));
      },
    );
    return () => controller.abort();
  }, [subject, round, version]);
  // Until the effect has run, the state belongs to the previous subject.
  return shown.current === subject ? { ...state, again } : { ...NOTHING, again };
}

const NOTHING = { value: null, error: null, readAtMs: 0, isWaiting: true } as const;

/** Repeats a request `intervalMs` after each response, so slow requests never overlap. */
export function useRepeated<T>(
  response: RequestState<T>,
  intervalMs: number,
  isWanted = true,
): RequestState<T> {
  const { isWaiting, again } = response;
  useEffect(() => {
    if (isWaiting || !isWanted) return;
    const timer = setInterval(() => document.hidden || again(), intervalMs);
    return () => clearInterval(timer);
  }, [isWaiting, isWanted, intervalMs]);
  return response;
}

/** Calls `work` repeatedly while the page is visible, `intervalMs` after the previous call ended. */
export function usePoll(work: () => Promise<unknown>, intervalMs: number, about: readonly unknown[]): void {
  useEffect(() => {
    let timer = 0;
    let isOver = false;
    const poll = async (): Promise<void> => {
      if (!document.hidden) await work().catch(() => undefined);
      if (!isOver) timer = window.setTimeout(poll, intervalMs);
    };
    void poll();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, about);
}
