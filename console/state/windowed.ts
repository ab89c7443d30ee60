/** Virtualizes long lists with a fixed line height, so that only visible lines are rendered. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

interface Windowed<E extends HTMLElement> {
  /** The ref of the scrolling element. */
  readonly box: { current: E | null };
  readonly from: number;
  /** The index after the last rendered line. */
  readonly to: number;
  readonly bringIntoView: (line: number) => void;
}

/** This many extra lines are rendered at each edge, so that fast scrolling shows no gap. */
const SPARE_LINES = 8;

/** `headPx` is the height of a sticky header above the lines. */
export function useWindowed<E extends HTMLElement>(count: number, linePx: number, headPx = 0): Windowed<E> {
  const box = useRef<E>(null);
  const [viewport, setViewport] = useState({ first: 0, lines: 40 });
  useLayoutEffect(() => {
    const element = box.current;
    if (element === null) return;
    const look = (): void => {
      const first = Math.floor(element.scrollTop / linePx);
      const lines = Math.ceil(element.clientHeight / linePx);
      setViewport((before) => (before.first === first && before.lines === lines ? before : { first, lines }));
    };
    const observer = new ResizeObserver(look);
    observer.observe(element);
    element.addEventListener('scroll', look, { passive: true });
    look();
    return () => {
      observer.disconnect();
      element.removeEventListener('scroll', look);
    };
  }, [linePx, box.current]);
  const bringIntoView = (line: number): void => {
    const element = box.current;
    if (element === null) return;
    const top = line * linePx;
    const room = element.clientHeight - headPx - linePx;
    if (top < element.scrollTop) element.scrollTop = top;
    else if (top > element.scrollTop + room) element.scrollTop = top - room;
  };
  const from = Math.max(0, Math.min(viewport.first, count) - SPARE_LINES);
  return { box, from, to: Math.min(count, viewport.first + viewport.lines + SPARE_LINES), bringIntoView };
}
