/**
 * The paged list of volumes. It comes from the cached listing and the usage summaries, so it opens no volume. It
 * reads from segments only to measure the volumes that have no size yet.
 */
import { type PageEnd, type PageRequest, pageOf, type VolumeOrder } from '../../../src/access/paging.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { Purpose } from '../../../src/register/purpose.ts';
import { type Restrictions, type Tenant, tenantOf } from '../../../src/register/tenant.ts';
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { listWithPurposes, purposeOf } from './purpose.ts';

/** The counts are those of the current UTC month. */
export interface UsageSummary {
  readonly rowsRead: number;
  readonly rowsWritten: number;
  readonly statements: number;
  /** The size of the database, or null if none has been recorded. */
  readonly storageBytes: number | null;
  readonly lastUsedAtMs: number | null;
}

export interface VolumeSummary extends Restrictions, UsageSummary, Pick<Tenant, 'organization' | 'group'> {
  readonly name: string;
  readonly volume: VolumeId;
  readonly tenantId: VolumeId;
  readonly purpose: Purpose;
  readonly maxBytes: number | null;
}

export interface VolumeFilter {
  /** Other volumes are not counted either. */
  readonly isReadable: (name: string) => boolean;
  readonly purpose?: Purpose | null;
  /** If true, only the volumes that are blocked or protected are listed. */
  readonly isRestricted?: boolean;
}

type Directory = Pick<VolumeDirectory, 'listing' | 'settings'>;
type UsageOf = (named: NamedVolume) => UsageSummary;
export type UsageSummaries = (wanted?: readonly NamedVolume[]) => Promise<UsageOf>;

const NOT_COUNTED: UsageSummary = {
  rowsRead: 0,
  rowsWritten: 0,
  statements: 0,
  storageBytes: null,
  lastUsedAtMs: null,
};

const RANKS: Readonly<Record<VolumeOrder, (usage: UsageSummary) => number | null>> = {
  name: () => null,
  size: ({ storageBytes }) => storageBytes,
  'last-use': ({ lastUsedAtMs }) => lastUsedAtMs,
  usage: ({ rowsRead, rowsWritten }) => rowsRead + rowsWritten,
};

export class VolumeList {
  readonly #directory: Directory;
  readonly #summaries: UsageSummaries;

  constructor(directory: Directory, summaries: UsageSummaries = async () => () => NOT_COUNTED) {
    this.#directory = directory;
    this.#summaries = summaries;
  }

  /** Rejects with NO_QUORUM. */
  async page(
    request: PageRequest<VolumeOrder>,
    { isReadable, purpose = null, isRestricted = false }: VolumeFilter,
  ): Promise<PageEnd & { readonly volumes: readonly VolumeSummary[] }> {
    const wanted = (await listWithPurposes(this.#directory)).filter(
      (named) =>
        isReadable(named.name) &&
        (purpose === null || purposeOf(this.#directory, named) === purpose) &&
        (!isRestricted || hasRestriction(tenantOf(named))),
    );
    // Decoding usage is the costly part, and the order by name needs it only for the page.
    const needed = request.order === 'name' ? pageOf(wanted, request).entries : wanted;
    const usageOf = await this.#summaries(needed);
    const { entries, ...end } = pageOf(wanted, request, (named) => RANKS[request.order](usageOf(named)));
    return { volumes: entries.map((named) => this.#describe(named, usageOf)), ...end };
  }

  /** Returns all volumes by name. Rejects with NO_QUORUM. */
  async all(): Promise<readonly VolumeSummary[]> {
    const [all, usageOf] = await Promise.all([listWithPurposes(this.#directory), this.#summaries()]);
    return all.map((named) => this.#describe(named, usageOf));
  }

  #describe(named: NamedVolume, usageOf: UsageOf): VolumeSummary {
    const { name, volume } = named;
    const { id, blockReads, blockWrites, blockReason, deleteProtection, organization, group } =
      tenantOf(named);
    return {
      name,
      volume,
      tenantId: id,
      organization,
      group,
      purpose: purposeOf(this.#directory, named),
      maxBytes: this.#directory.settings.listed(volume).maxBytes ?? null,
      blockReads,
      blockWrites,
      blockReason,
      deleteProtection,
      ...usageOf(named),
    };
  }
}

function hasRestriction({ blockReads, blockWrites, deleteProtection }: Restrictions): boolean {
  return blockReads || blockWrites || deleteProtection;
}
