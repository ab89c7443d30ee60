/** Lets Enter choose from a list that may still be loading. */
import { useLayoutEffect, useState } from 'preact/hooks';

/** Returns the handler of Enter, which calls `choose` as soon as the list for the typed text `isReady`. */
export function useEnter(typed: string, isReady: boolean, choose: () => void): (entered: string) => void {
  const [entered, setEntered] = useState<string | null>(null);
  useLayoutEffect(() => {
    if (entered === null || (entered === typed && !isReady)) return;
    setEntered(null);
    if (entered === typed) choose();
  }, [entered, typed, isReady]);
  return setEntered;
}
