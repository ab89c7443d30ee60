/** Shows the long-running operations of the whole cluster, including those started elsewhere. */
import { useLayoutEffect } from 'preact/hooks';
import { admin, type OperationStatus } from '../../api/admin.ts';
import { withoutQuorumDetails } from '../../api/request.ts';
import { Button } from '../../design/controls.tsx';
import { Prose } from '../../design/prose.tsx';
import { Known } from '../../frame/known.tsx';
import { notices } from '../../state/notices.ts';
import { Store, useStore } from '../../state/store.ts';
import { useRepeated, useRequest } from '../../state/use-request.ts';

const AGAIN_MS = 2_000;

const WORDS: Readonly<Record<OperationStatus['kind'], string>> = {
  scrub: 'Checking',
  drain: 'Draining',
  replace: 'Replacing',
  import: 'Importing into',
  restore: 'Restoring',
  mask: 'Masking',
  'deploy-follow': 'Catching up with',
  'deploy-verify': 'Verifying the deployment of',
  'deploy-switch': 'Switching',
  'deploy-rollback': 'Rolling back',
  'global-add': 'Adding a region to',
  'global-verify': 'Comparing the regions of',
};

/** The ids of the failed operations that the user has seen. */
const dismissed = new Store<readonly string[]>([]);

export function Operations() {
  const operations = useRequest(() => admin.operations(), []);
  useRepeated(operations, AGAIN_MS);
  const hidden = useStore(dismissed);
  const noticed = useStore(notices);
  const all = operations.value ?? [];
  // The failure of an operation that this page has started has a notice already.
  const reported = all.flatMap(({ id, error }) =>
    error !== null &&
    !hidden.includes(id) &&
    noticed.some(({ text }) => text.includes(withoutQuorumDetails(error)))
      ? id
      : [],
  );
  useLayoutEffect(() => {
    if (reported.length > 0) dismissed.set([...hidden, ...reported]);
  });
  /** A failure goes once the operation has been started again. */
  const isNews = ({ id, kind, target, error }: OperationStatus): boolean =>
    error !== null &&
    ![...hidden, ...reported].includes(id) &&
    all.find((newest) => newest.kind === kind && newest.target === target)?.id === id;
  const shown = all.filter((operation) => operation.endedAtMicros === null || isNews(operation));
  return (
    <Known request={operations} what="The list of operations">
      {() =>
        shown.map(({ id, kind, target, done, total, error }) => {
          const title = `${WORDS[kind] ?? kind} ${target || 'all data'}`;
          if (error !== null) {
            return (
              <div key={id} class="work failed" role="status">
                <b>{title} failed</b>
                <span class="fills">
                  <Prose text={withoutQuorumDetails(error)} />
                </span>
                <Button onClick={() => dismissed.set([...hidden, id])}>Dismiss</Button>
              </div>
            );
          }
          const share = total === null || total === 0 ? null : done / total;
          return (
            <div key={id} class="work" role="status">
              <b>{title}</b>
              <progress {...(share === null ? {} : { value: share })} max={1} aria-label={title} />
              <span class="soft number">{share === null ? '' : `${Math.floor(100 * share)} %`}</span>
            </div>
          );
        })
      }
    </Known>
  );
}
