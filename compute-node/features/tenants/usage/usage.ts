/** Counts and reports what each tenant uses (docs/operation/usage.md). */
import { deadlinesOf } from '../../../../src/base/deadlines.ts';
import { orElse, TidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { PURPOSE_MARKS } from '../../../../src/register/purpose.ts';
import type { ComputeNodes } from '../../../cluster/io/compute-nodes.ts';
import type { NamedVolume } from '../../../cluster/io/directory.ts';
import type { EngineConnection } from '../../../engine/api.ts';
import type { ComputeContext } from '../../../timelines/context.ts';
import { listWithPurposes, purposeOf } from '../../../timelines/listing/purpose.ts';
import type { UsageSummary } from '../../../timelines/listing/volume-list.ts';
import { ClusterFlush, type UsageCompleteness } from './cluster-flush.ts';
import { CountedConnection } from './counted-connection.ts';
import { INBOXES, inboxOf } from './ledgers.ts';
import { UsageMeter } from './meter.ts';
import { parseRange, type UsageRange } from './range.ts';
import {
  existedIn,
  periodOf,
  stepsIn,
  summaryOf,
  type TenantUsage,
  type UsagePeriod,
  type UsageTotal,
  usageIn,
} from './report.ts';
import { DatabaseSizes } from '../../../timelines/listing/sizes.ts';
import { identifyTenant, isListed, readFoldFacts, tenantKeyOf, watchSizes } from './sources.ts';
import { hourOf, keyOf, mergeRows, sizeRow, type UsageRow } from './steps.ts';
import { UsageStore } from './store.ts';
import { withinDeadline } from '../../../cluster/io/pause.ts';

/** How long a report waits for the compute nodes to flush, and how long a list of volumes does. */
const REPORT_WAIT_MS = 2_000;
const SUMMARY_WAIT_MS = 400;
/** A node that stops waits this long for a quorum, as it does to deregister. */
const LAST_FLUSH_MS = 3_000;

export interface UsageReport extends TenantUsage, UsageCompleteness {
  readonly steps: readonly (UsagePeriod & UsageTotal)[];
}

export interface UsagePage extends UsagePeriod, UsageCompleteness {
  readonly volumes: readonly TenantUsage[];
  /** The number of dropped tenants that this page leaves out, because the token may not see them. */
  readonly omittedTenants: number;
  /** The `after` of the next page, or null if this is the last. */
  readonly next: string | null;
}

export interface UsagePageRequest {
  readonly range: UsageRange;
  readonly isWanted: (name: string) => boolean;
  readonly includesDropped: boolean;
  /** The dropped tenants of such a name count only as omitted. */
  readonly hidesDropped?: (name: string) => boolean;
  /** If true, the volumes that Tidemark has created for its own work are listed too. */
  readonly includesAuxiliary?: boolean;
  readonly after: string | null;
  readonly limit: number;
}

interface UsagePeers {
  readonly incarnation: string;
  readonly computeNodes: ComputeNodes;
}

export class NodeUsage {
  readonly #context: ComputeContext;
  readonly #store: UsageStore;
  readonly #meter: UsageMeter;
  readonly #sizes: DatabaseSizes;
  readonly #everywhere: ClusterFlush;

  constructor(context: ComputeContext, { incarnation, computeNodes }: UsagePeers) {
    const { directory, timers, logger } = context;
    this.#context = context;
    this.#store = new UsageStore({
      registers: directory.registers,
      members: directory.metadata,
      logger,
      facts: () => readFoldFacts(context),
    });
    this.#meter = new UsageMeter({
      ...context,
      store: this.#store,
      identify: (name, volume) => identifyTenant(context, name, volume),
    });
    this.#sizes = new DatabaseSizes(context);
    watchSizes(context, this.#meter, this.#sizes);
    this.#everywhere = new ClusterFlush({
      incarnation,
      timers,
      others: () => computeNodes.others(0),
      flushHere: (name) => this.flush(name),
      flushAt: ({ incarnation: computeId, url }, name) =>
        context.primaries.flushUsage({ computeId, url }, name, REPORT_WAIT_MS * deadlinesOf(timers).factor),
    });
  }

  /** Returns a connection whose statements count for the tenant of `name`. */
  counted(name: string, connection: EngineConnection): EngineConnection {
    return new CountedConnection(connection, name, this.#meter);
  }

  /** Counts the rows of a restore or a merge, as one statement. */
  countRows(name: string, rowsRead: number, rowsWritten: number): void {
    this.#meter.count(name, null, { rowsRead, rowsWritten, statements: 1 });
  }

  /** Records the end of a tenant whose data is about to be deleted. */
  end(named: NamedVolume): Promise<void> {
    return this.#meter.end(tenantKeyOf(named));
  }

  mark(named: NamedVolume, purposeMark: number): void {
    this.#meter.record(tenantKeyOf(named), null, purposeMark);
  }

  /** Stores this node's usage of one volume, or of all. Returns false if some of it has to wait. */
  flush(name: string | null): Promise<boolean> {
    return this.#meter.flush(name);
  }

  /** Reports on the name's tenant, or on an earlier one. Rejects with VOLUME_NOT_FOUND or NO_QUORUM. */
  async report(name: string, range: UsageRange, tenantId: VolumeId | null = null): Promise<UsageReport> {
    const { directory, volumes } = this.#context;
    const [named, completeness] = await Promise.all([
      tenantId === null ? volumes.lookup(name) : directory.lookup(name),
      this.#everywhere.run(name, REPORT_WAIT_MS),
    ]);
    const currentId = named && tenantKeyOf(named).tenantId;
    const tenant = { name, tenantId: (tenantId ?? currentId) as VolumeId };
    const isDropped = named === null || tenant.tenantId !== currentId;
    const rows = await this.#store.readName(name);
    if (!isDropped) await this.#addMissingSizes([named], rows);
    else if (!rows.has(keyOf(tenant))) throw noSuchTenant(name);
    const steps = rows.get(keyOf(tenant))?.steps ?? [];
    return { ...usageIn(range, tenant, steps, isDropped), ...completeness, steps: stepsIn(range, steps) };
  }

  /** Lists names by inbox, so that a page reads only a part of the history. All tenants of a name are on one page. */
  async page(request: UsagePageRequest): Promise<UsagePage> {
    const { range, after, limit } = request;
    const { directory } = this.#context;
    const listed = await listWithPurposes(directory);
    const head = { ...periodOf(range), ...(await this.#everywhere.run(null, REPORT_WAIT_MS)) };
    const firstInbox = after === null ? 0 : inboxOf(after);
    const volumes: TenantUsage[] = [];
    let omittedTenants = 0;
    for (const inbox of INBOXES.slice(firstInbox)) {
      const isWanted = (name: string): boolean =>
        (inbox > firstInbox || name > (after ?? '')) && request.isWanted(name);
      const named = listed.filter(({ name }) => inboxOf(name) === inbox && isWanted(name));
      for (const usage of await this.#usageAt(inbox, named, { ...request, isWanted })) {
        const next = volumes.at(-1)?.name ?? null;
        if (volumes.length >= limit && usage.name !== next) return { ...head, volumes, omittedTenants, next };
        if (usage.isDropped && request.hidesDropped?.(usage.name)) omittedTenants += 1;
        else volumes.push(usage);
      }
    }
    return { ...head, volumes, omittedTenants, next: null };
  }

  /**
   * Returns a function that gives a volume's size, last use and counts of this month. With `wanted`, it knows only
   * those volumes, and measures their missing sizes for as long as the time allows. Rejects with NO_QUORUM.
   */
  async summaries(wanted?: readonly NamedVolume[]): Promise<(named: NamedVolume) => UsageSummary> {
    const month = parseRange(null, null, this.#nowMs);
    await this.#everywhere.run(null, SUMMARY_WAIT_MS);
    const names = wanted && new Set(wanted.map(({ name }) => name));
    const isWanted = (name: string): boolean => names?.has(name) ?? true;
    const rows = await Promise.all(INBOXES.map((inbox) => this.#store.readAll('month', inbox, isWanted)));
    const usageOf = (named: NamedVolume): UsageSummary =>
      summaryOf(month, rows[inboxOf(named.name)]?.get(keyOf(tenantKeyOf(named))));
    const unsized = wanted?.filter((named) => usageOf(named).storageBytes === null) ?? [];
    await Promise.all(
      rows.map((ofInbox, inbox) => {
        const named = unsized.filter(({ name }) => inboxOf(name) === inbox);
        return this.#addMissingSizes(named, ofInbox, SUMMARY_WAIT_MS);
      }),
    );
    return usageOf;
  }

  get isUnflushed(): boolean {
    return this.#meter.isUnflushed;
  }

  /** Ends the background work, and flushes like `flushBeforeExit`. */
  stop(): Promise<boolean> {
    this.#meter.stop();
    return this.flushBeforeExit();
  }

  /** Flushes everything. Returns false if that did not succeed in time. */
  async flushBeforeExit(): Promise<boolean> {
    const { timers, logger } = this.#context;
    // The first flush does not wait long for sizes.
    const flushing = this.flush(null).then((isFlushed) => isFlushed || this.flush(null));
    if (await withinDeadline(timers, LAST_FLUSH_MS, flushing, false)) return true;
    logger.log('warn', 'could not store the latest usage before stopping', {});
    return false;
  }

  /** Returns the usage of one inbox's tenants, sorted by name. */
  async #usageAt(
    inbox: number,
    named: readonly NamedVolume[],
    { range, isWanted, includesDropped, includesAuxiliary = false }: UsagePageRequest,
  ): Promise<TenantUsage[]> {
    const rows = await this.#store.readAll('history', inbox, isWanted);
    await this.#addMissingSizes(named, rows, SUMMARY_WAIT_MS);
    const live = new Set(named.map(tenantKeyOf).map(keyOf));
    const tenants = named
      .filter((volume) => includesAuxiliary || purposeOf(this.#context.directory, volume) === 'user')
      .map(tenantKeyOf)
      .map((tenant) => [keyOf(tenant), tenant] as const);
    const unlisted = [...rows].filter(
      ([key, { steps, purposeMark }]) =>
        includesDropped &&
        !live.has(key) &&
        (includesAuxiliary || purposeMark !== PURPOSE_MARKS.auxiliary) &&
        existedIn(range, steps),
    );
    // Some of them may have been created after the listing.
    if (unlisted.length > 0) await this.#context.directory.listing.names.refresh();
    return [...tenants, ...unlisted]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, tenant]) =>
        usageIn(range, tenant, rows.get(key)?.steps ?? [], !isListed(this.#context, tenant)),
      );
  }

  /** Measures the volumes that have no size yet, for as long as the time allows. */
  async #addMissingSizes(
    volumes: readonly NamedVolume[],
    rows: Map<string, UsageRow>,
    timeoutMs = REPORT_WAIT_MS,
  ): Promise<void> {
    if (volumes.length === 0) return;
    let isLate = false;
    const measure = async (): Promise<boolean> => {
      for (const named of volumes) {
        const tenant = tenantKeyOf(named);
        if (isLate || rows.get(keyOf(tenant))?.steps.some(({ size }) => size !== null)) continue;
        const size = await this.#sizes.ofNamed(named).catch(orElse(null));
        if (size === null) continue;
        this.#meter.record(tenant, size);
        mergeRows([sizeRow(tenant, hourOf(this.#nowMs), size)], rows);
      }
      return true;
    };
    await withinDeadline(this.#context.timers, timeoutMs, measure(), false);
    isLate = true;
  }

  get #nowMs(): number {
    return this.#context.clock.now().wallMicros / 1_000;
  }
}

function noSuchTenant(name: string): TidemarkError {
  return new TidemarkError('VOLUME_NOT_FOUND', `no usage is recorded for that tenant of '${name}'`, {
    nextStep: `List the name's tenants with 'tidemark usage ${name} --from DATE'.`,
  });
}
