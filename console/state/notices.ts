/** Notices about recent events, with optional actions. They appear at the edge of the page. */
import { Store } from './store.ts';

export interface Notice {
  readonly id: number;
  readonly kind: 'done' | 'failed';
  readonly text: string;
  readonly detail: string | null;
  /** True if only the user removes the notice. */
  readonly stays: boolean;
  readonly actions: readonly { readonly label: string; readonly run: () => void }[];
  /** Names what has failed, so that a later attempt can remove the notice. */
  readonly topic?: string | undefined;
}

const SHOWN_MS = 12_000;
const MAX_PASSING = 2;

export const notices = new Store<readonly Notice[]>([]);
let lastId = 0;

export function notify(text: string, actions: Notice['actions'] = [], detail: string | null = null): void {
  // A notice with actions stays, because reaching it by keyboard takes time.
  const id = show({ kind: 'done', text, detail, actions, stays: actions.length > 0 });
  if (actions.length === 0) setTimeout(() => dismiss(id), SHOWN_MS);
}

/** Reports the end of a long operation. The notice stays until it is dismissed, as the user may be away. */
export function notifyEnd(text: string): void {
  show({ kind: 'done', text, detail: null, actions: [], stays: true });
}

/** Reports an error, of the action `title` if there is one. The notice stays until it is dismissed or outdated. */
export function notifyFailure(
  error: unknown,
  title?: string,
  actions: Notice['actions'] = [],
  topic?: string,
): void {
  const { message, nextStep } = error as Error & { readonly nextStep?: string | null };
  show({
    kind: 'failed',
    text: sentence(title === undefined ? message : `${title}: ${message}`),
    detail: nextStep ? sentence(nextStep) : null,
    actions,
    stays: true,
    topic,
  });
}

export function dismiss(id: number): void {
  notices.set(notices.value.filter((notice) => notice.id !== id));
}

export function dismissTopic(topic: string): void {
  notices.set(notices.value.filter((notice) => notice.topic !== topic));
}

/** Removes the offer to undo an earlier write, which the user could take for the latest one. */
export function withdrawActions(): void {
  notices.set(
    notices.value.flatMap((notice) =>
      notice.actions.length === 0 ? [notice] : notice.kind === 'failed' ? [{ ...notice, actions: [] }] : [],
    ),
  );
}

/** Ends a message with a full stop, and capitalizes it unless it begins with a name, such as `az1-a` or `data.csv`. */
export function sentence(text: string, name?: string): string {
  const beginsWithWord = /^[a-z']+(?:[,:]? |$)/.test(text) && !(name && text.startsWith(name));
  const begun = beginsWithWord ? text.charAt(0).toUpperCase() + text.slice(1) : text;
  return /[.!?…]$/.test(begun) ? begun : `${begun}.`;
}

function show(notice: Omit<Notice, 'id'>): number {
  const id = ++lastId;
  // Only one notice has actions at a time, so that it is clear what Undo reverts.
  if (notice.actions.length > 0) withdrawActions();
  const passing = notices.value.filter(({ stays }) => !stays).slice(-MAX_PASSING);
  const kept = notices.value.filter(
    (one) => (one.stays || passing.includes(one)) && one.text !== notice.text,
  );
  notices.set([...kept, { ...notice, id }]);
  return id;
}
