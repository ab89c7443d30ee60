/** What has just happened, told at the edge of the page, with what can be done about it. */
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

export function tell(text: string, actions: Notice['actions'] = [], detail: string | null = null): void {
  const id = show({ kind: 'done', text, detail, actions });
  // What offers something stays: the way there by keyboard takes its time.
  if (actions.length === 0) setTimeout(() => dismiss(id), SHOWN_MS);
}

/** Of long work, at whose end nobody may be looking: stays until it is read. */
export function tellEnd(text: string): void {
  show({ kind: 'done', text, detail: null, actions: [] });
}

/** Stays until it is read. */
export function tellFailure(error: unknown): void {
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

/** As errors are written, they go on from something. */
export function sentence(text: string): string {
  const begun = text.charAt(0).toUpperCase() + text.slice(1);
  return /[.!?…]$/.test(begun) ? begun : `${begun}.`;
}

function show(notice: Omit<Notice, 'id'>): number {
  const id = ++lastId;
  // One Undo at a time, so that it is clear what it takes back.
  const kept = notices.value.filter(({ actions }) => actions.length === 0 || notice.actions.length === 0);
  notices.set([...kept, { ...notice, id }].slice(-MAX_SHOWN));
  return id;
}
