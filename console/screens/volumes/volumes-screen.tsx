/** The Volumes screen: one page of a table that the compute node searches and sorts. */
import type { VolumeOrder } from '../../../src/access/paging.ts';
import { isVolumePattern } from '../../../src/access/roles.ts';
import { restrictionsText } from '../../../src/register/restrictions-text.ts';
import { admin, type VolumePage } from '../../api/admin.ts';
import { Button } from '../../design/controls.tsx';
import { Icon } from '../../design/icon.tsx';
import { Known } from '../../frame/known.tsx';
import { bytesText } from '../../grid/cell.ts';
import { openAction } from '../../state/actions.ts';
import { formatPlace, go, type Place, placeWith } from '../../state/place.ts';
import { revision } from '../../state/revision.ts';
import { useRights } from '../../state/rights.ts';
import { useStore } from '../../state/store.ts';
import { useRepeated, useRequest } from '../../state/use-request.ts';
import { afterTyping, patternOf } from '../../state/volume-search.ts';
import './volumes.css';

const PAGE_ROWS = 50;
const REFRESH_MS = 5_000;
const NO_MATCH: VolumePage = { volumes: [], next: null, total: 0 };
const COLUMNS: readonly (readonly [VolumeOrder, string])[] = [
  ['name', 'Name'],
  ['size', 'Size'],
  ['last-use', 'Last use'],
  ['usage', 'Rows this month'],
];

export function VolumesScreen({ here }: { readonly here: Place }) {
  const { search = '' } = here.query;
  const order = COLUMNS.find(([known]) => known === here.query.order)?.[0] ?? 'name';
  const pattern = patternOf(search);
  // The address has the cursors of the pages up to this one, so that Back returns to it.
  const cursors = here.query.pages?.split(',').filter((cursor) => cursor !== '') ?? [];
  const after = cursors.at(-1);
  const load = async (signal: AbortSignal): Promise<VolumePage> => {
    if (pattern !== '' && !isVolumePattern(pattern)) return NO_MATCH;
    if (pattern !== '' && after === undefined) await afterTyping(signal);
    return admin.volumes({ limit: PAGE_ROWS, pattern, order, after });
  };
  const request = useRequest(load, [order, pattern, after], useStore(revision));
  const page = useRepeated(request, REFRESH_MS).value;
  const change = (query: Place['query']): void => {
    const { pages: _, ...kept } = here.query;
    go({ query: { ...kept, ...query } }, { isReplacing: true });
  };
  const before = cursors.length * PAGE_ROWS;
  return (
    <div class="centred-column volume-table">
      <div class="row wraps">
        <h1 class="fills">Volumes</h1>
        <input
          class="field"
          type="search"
          placeholder="Name or pattern"
          aria-label="Search volumes"
          value={search}
          onInput={(event) => change({ search: event.currentTarget.value })}
        />
        <span class="soft number range" role="status">
          {page !== null &&
            page.volumes.length > 0 &&
            `${count(before + 1)}–${count(before + page.volumes.length)} of ${count(page.total)}`}
        </span>
        <Button disabled={after === undefined} onClick={() => change({ pages: cursors.slice(0, -1).join() })}>
          Previous
        </Button>
        <Button
          disabled={page?.next == null}
          onClick={() => page?.next != null && change({ pages: [...cursors, page.next].join() })}
        >
          Next
        </Button>
      </div>
      <Known request={request} what="The list of volumes">
        {() => (
          <div class="listing volume-rows">
            <table aria-label="Volumes">
              <thead>
                <tr>
                  {COLUMNS.map(([key, title]) => (
                    <th
                      key={key}
                      class={key === 'name' ? '' : 'digits'}
                      aria-sort={key !== order ? undefined : key === 'name' ? 'ascending' : 'descending'}
                    >
                      <button type="button" onClick={() => change({ order: key })}>
                        {title}
                        {key === order && <Icon name={key === 'name' ? 'up' : 'fall'} />}
                      </button>
                    </th>
                  ))}
                  <th>State</th>
                  <th aria-label="Actions" />
                </tr>
              </thead>
              <tbody>
                {page?.volumes.map((volume) => (
                  <Row key={volume.name} volume={volume} />
                ))}
              </tbody>
            </table>
          </div>
        )}
      </Known>
      {page?.volumes.length === 0 && <p class="soft">No volume matches.</p>}
    </div>
  );
}

function Row({ volume }: { readonly volume: VolumePage['volumes'][number] }) {
  const { name, purpose, storageBytes, maxBytes, lastUsedAtMs, rowsRead, rowsWritten } = volume;
  const mayDrop = useRights().can('admin', name);
  const tone = volume.blockReads ? 'stopped' : volume.blockWrites ? 'worn' : 'good';
  return (
    <tr>
      <td>
        <a href={formatPlace(placeWith({ volume: name, pointInTime: null, screen: 'data' }))}>{name}</a>{' '}
        {purpose !== 'user' && <span class="badge">{purpose}</span>}
      </td>
      <td class="digits">
        {storageBytes === null ? '–' : bytesText(storageBytes)}
        {maxBytes !== null && <span class="soft"> of {bytesText(maxBytes)}</span>}
      </td>
      <td class="digits">
        {lastUsedAtMs === null
          ? '–'
          : new Date(lastUsedAtMs).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'short' })}
      </td>
      <td class="digits">
        {count(rowsRead)} <span class="soft">read,</span> {count(rowsWritten)}{' '}
        <span class="soft">written</span>
      </td>
      <td>
        <span class={`state ${tone}`}>{restrictionsText(volume) || 'active'}</span>
      </td>
      <td>
        {mayDrop && (
          <Button
            look="plain"
            aria-label={`Drop ${name}`}
            onClick={() => openAction({ kind: 'drop', volume: name })}
          >
            Drop
          </Button>
        )}
      </td>
    </tr>
  );
}

function count(value: number): string {
  return value.toLocaleString('en');
}
