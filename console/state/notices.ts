/** Notices about recent events, with optional actions. They appear at the edge of the page. */
import { Store } from './store.ts';

export interface Notice {
  readonly id: number;
  readonly kind: 'done' | 'failed';
  readonly text: string;
  readonly detail: string | null;
  readonly actions: readonly { readonly label: string; readonly run: () => void }[];
}

const SHOWN_MS = 12_000;
const MAX_SHOWN = 3;

export const notices = new Store<readonly Notice[]>([]);
let lastId = 0;

export function notify(text: string, actions: Notice['actions'] = [], detail: string | null = null): void {
  const id = show({ kind: 'done', text, detail, actions });
  // A notice with actions stays, because reaching it by keyboard takes time.
  if (actions.length === 0) setTimeout(() => dismiss(id), SHOWN_MS);
}

/** Reports the end of a long operation. The notice stays until it is dismissed, as the user may be away. */
export function notifyEnd(text: string): void {
  show({ kind: 'done', text, detail: null, actions: [] });
}

/** Reports an error. The notice stays until it is dismissed. */
export function notifyFailure(error: unknown): void {
  const { message, nextStep } = error as Error & { readonly nextStep?: string | null };
  show({
    kind: 'failed',
    text: sentence(message),
    detail: nextStep ? sentence(nextStep) : null,
    actions: [],
  });
}

export function dismiss(id: number): void {
  notices.set(notices.value.filter((notice) => notice.id !== id));
}

/** Capitalizes an error message and ends it with a full stop. */
export function sentence(text: string): string {
  const begun = text.charAt(0).toUpperCase() + text.slice(1);
  return /[.!?…]$/.test(begun) ? begun : `${begun}.`;
}

function show(notice: Omit<Notice, 'id'>): number {
  const id = ++lastId;
  // Only one notice has actions at a time, so that it is clear what Undo reverts.
  const kept = notices.value.filter(({ actions }) => actions.length === 0 || notice.actions.length === 0);
  notices.set([...kept, { ...notice, id }].slice(-MAX_SHOWN));
  return id;
}
