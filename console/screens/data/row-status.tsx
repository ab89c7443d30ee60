/** Says how many rows a view has, and what stands after the last one that is shown. */
import { Button } from '../../design/controls.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { reloadData } from '../../state/revision.ts';
import { COUNTED_ROWS } from './paging.ts';
import type { Count, Rows } from './rows.ts';

export function CountText({ count }: { readonly count: Count | null }) {
  if (count === null) return <span class="soft" />;
  const rows = count.rows.toLocaleString('en');
  if (count.isWhole) return <span class="soft number">{count.rows === 1 ? '1 row' : `${rows} rows`}</span>;
  return (
    <span class="soft number">
      more than {COUNTED_ROWS.toLocaleString('en')} rows{' '}
      <Button look="text" disabled={count.isCountingAll} onClick={count.countAll}>
        {count.isCountingAll ? 'Counting…' : 'Count all'}
      </Button>
    </span>
  );
}

export function Foot({ rows, isKeyless }: { readonly rows: Rows; readonly isKeyless: boolean }) {
  if (rows.error !== null) {
    return (
      <div class="grid-foot">
        <ErrorNotice error={rows.error} again={reloadData} />
      </div>
    );
  }
  if (rows.isReading) {
    return (
      <p class="grid-foot waiting">
        Reading…{' '}
        <Button look="text" onClick={rows.stop}>
          Stop
        </Button>
      </p>
    );
  }
  if (rows.isWhole && rows.all.length === 0) return <p class="grid-foot">No rows</p>;
  if (isKeyless && rows.all.length >= 1_000) {
    return (
      <p class="grid-foot">
        Only the first 1,000 rows are shown, because there is no key to page by. Use SQL to see the rest.
      </p>
    );
  }
  return null;
}
