/** Questions to the compute node, as components see them: asked when shown, asked again when told to. */
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';

export interface Answer<T> {
  /** The last that came, kept while it is asked again; null: none yet. */
  readonly value: T | null;
  readonly error: Error | null;
  readonly isWaiting: boolean;
  readonly again: () => void;
}

/**
 * `ask` is called anew when one of `about` changes, and the answer before is forgotten; when `version` changes,
 * that answer stays until the next one is there.
 */
export function useAnswer<T>(
  ask: (signal: AbortSignal) => Promise<T>,
  about: readonly unknown[],
  version = 0,
): Answer<T> {
  const [round, setRound] = useState(0);
  const [state, setState] = useState<Omit<Answer<T>, 'again'>>(NOTHING);
  const again = useCallback(() => setRound((before) => before + 1), []);
  const subject = JSON.stringify(about);
  const shown = useRef(subject);
  // At once: an ordinary effect would wait for the next frame before it asks.
  useLayoutEffect(() => {
    const controller = new AbortController();
    const isSame = shown.current === subject;
    shown.current = subject;
    setState((before) => (isSame ? { ...before, isWaiting: true } : NOTHING));
    ask(controller.signal).then(
      (value) => {
        if (!controller.signal.aborted) setState({ value, error: null, isWaiting: false });
      },
      (error: Error) => {
        if (!controller.signal.aborted)
          setState((before) => ({ value: before.value, error, isWaiting: false }));
      },
    );
    return () => controller.abort();
  }, [subject, round, version]);
  // Until the effect has run, what is here is about something else.
  return shown.current === subject ? { ...state, again } : { ...NOTHING, again };
}

const NOTHING = { value: null, error: null, isWaiting: true } as const;

/** Asks again `intervalMs` after each answer, never before: a slow one is waited for. */
export function useRepeated<T>(answer: Answer<T>, intervalMs: number, isWanted = true): Answer<T> {
  const { isWaiting, again } = answer;
  useEffect(() => {
    if (isWaiting || !isWanted) return;
    const timer = setInterval(() => document.hidden || again(), intervalMs);
    return () => clearInterval(timer);
  }, [isWaiting, isWanted]);
  return answer;
}

/** Calls `work` now and then, while the page is looked at; the next time `intervalMs` after the last has ended. */
export function usePoll(work: () => Promise<unknown>, intervalMs: number, about: readonly unknown[]): void {
  useEffect(() => {
    let timer = 0;
    let isOver = false;
    const turn = async (): Promise<void> => {
      if (!document.hidden) await work().catch(() => undefined);
      if (!isOver) timer = window.setTimeout(turn, intervalMs);
    };
    void turn();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, about);
}
