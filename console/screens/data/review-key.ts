/** Ctrl+S on the Data screen, which works wherever the focus is. */
import { useLayoutEffect, useState } from 'preact/hooks';

/** Calls `review` once the cell or value that is being edited has been accepted. */
export function useReviewKey(isEnabled: boolean, review: () => void): void {
  const [presses, setPresses] = useState(0);
  useLayoutEffect(() => {
    if (!isEnabled) return;
    const onKey = (event: KeyboardEvent): void => {
      if (event.key?.toLowerCase() !== 's' || !(event.ctrlKey || event.metaKey) || event.shiftKey) return;
      event.preventDefault();
      const target = event.target as HTMLElement;
      if (target.closest('dialog') !== null && !target.matches('.value-editor')) return;
      if (target.matches('.grid input')) target.blur();
      setPresses((before) => before + 1);
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, [isEnabled]);
  useLayoutEffect(() => {
    if (presses > 0) review();
  }, [presses]);
}
