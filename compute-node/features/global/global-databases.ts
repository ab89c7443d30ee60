/**
 * The commands of global databases, and the entry points for the other regions. A command rejects with
 * VOLUME_HELD if another compute node is the volume's primary, and can be repeated there.
 */
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { VolumeHeld } from '../../cluster/io/primary-survey.ts';
import type { FromPrimary, Peer, PeerChannel, ToPrimary } from '../../peers/messages.ts';
import type { ServedLink } from '../../peers/served-link.ts';
import { addRegion } from './add.ts';
import type {
  AddRequest,
  Detached,
  GlobalStatus,
  PageObserver,
  Promoted,
  PromoteRequest,
  Verified,
} from './api.ts';
import { globalNames } from './capacity.ts';
import { detach } from './detach.ts';
import { receiveCopy } from './first-copy.ts';
import type { GlobalContext } from './link/context.ts';
import type { CopyFrame, RegionReply, RegionRequest } from './link/messages.ts';
import { regionOf } from './link/roster.ts';
import { requireCopyIn } from './link/state.ts';
import { respond } from './responder.ts';
import { promote, switchTo } from './role-changes.ts';
import { senderOfLink } from './sql/link-id.ts';
import { serveSql } from './sql/served-sql.ts';
import { statusOf } from './status.ts';
import { GlobalSupervisor } from './supervisor.ts';
import { checkTails } from './tail.ts';
import { verify } from './verify.ts';

/** After the volume is opened, `status` waits up to this long for the first message from each region. */
const FIRST_CONTACT_MS = 500;

export class GlobalDatabases {
  readonly context: GlobalContext;
  readonly #supervisor: GlobalSupervisor;
  readonly #served = new Set<ServedLink>();

  constructor(context: GlobalContext) {
    this.context = context;
    this.#supervisor = new GlobalSupervisor(context);
  }

  get region(): string | null {
    return this.context.regions.own;
  }

  /** The global volumes whose primary is this node. */
  get held(): readonly GlobalStatus[] {
    return this.#supervisor.links.map((link) => statusOf(link));
  }

  heldStatus(name: string): GlobalStatus | undefined {
    const link = this.#supervisor.links.find((one) => one.name === name);
    return link && statusOf(link);
  }

  /** Returns the names of all global volumes of the cluster. */
  names(): Promise<readonly string[]> {
    return globalNames(this.context);
  }

  /** Opens the global volumes that have no primary. After an outage of all regions, no request would open them. */
  async resume(): Promise<void> {
    if (this.region === null) return;
    for (const name of (await this.names().catch((error: unknown) => this.#logUnopened(error))) ?? [])
      await this.#tryOpen(name);
  }

  /** In the primary region, `otherRegion` is the region `about` if one is given. */
  async status(name: string, about?: string): Promise<GlobalStatus> {
    const link = await this.#supervisor.linkOf(name);
    const hasHeard = (): boolean => link.contacts.every(({ heardAtMs }) => heardAtMs !== null);
    await link.until(hasHeard, link.openedAtMs + FIRST_CONTACT_MS - link.nowMs);
    await checkTails(link);
    return statusOf(link, about);
  }

  /** Resolves when the copy serves clients. */
  async add(name: string, request: AddRequest, observer: PageObserver): Promise<GlobalStatus> {
    await addRegion(this.context, this.#supervisor, name, request, observer);
    return this.status(name, request.to);
  }

  /** Compares this region with every other, or only with `region`. */
  async verify(name: string, observer: PageObserver, region: string | null = null): Promise<Verified> {
    const link = await this.#supervisor.linkOf(name);
    if (region === null) return verify(link, link.contacts, observer);
    if (region === this.region)
      throw badRequest(`region '${region}' cannot be compared with itself`, {
        nextStep: 'Name another region, or send the command to another region.',
      });
    return verify(link, [link.contact(requireCopyIn(name, link.state, region))], observer);
  }

  /** Makes the region `to` the primary region. The command works in any region. */
  async switchover(name: string, to: string): Promise<GlobalStatus> {
    await switchTo(this.#supervisor, name, to);
    return this.status(name);
  }

  /** Makes this region the primary region. */
  async promote(name: string, request: PromoteRequest): Promise<Promoted> {
    const { state } = await this.#supervisor.linkOf(name);
    if (!request.allowDataLoss)
      return { ...(await this.switchover(name, regionOf(state.copy))), warnings: [] };
    const warnings = await promote(this.#supervisor, name, request);
    return { ...statusOf(await this.#supervisor.linkOf(name)), warnings };
  }

  /** Makes the copy in `region` an ordinary volume. With two regions, it ends the replication and needs no region. */
  async detach(name: string, force: boolean, region: string | null = null): Promise<Detached> {
    const { detaching, copying } = this.#supervisor;
    const run = async (): Promise<Detached> => {
      const link = await this.#supervisor.linkOf(name);
      if (!copying.has(name)) return detach(link, region, force);
      throw new TidemarkError('IN_USE', `volume '${name}' is being copied`, {
        nextStep: 'Stop `tidemark global add`, or wait until it has ended.',
      });
    };
    if (!force || detaching.has(name)) return run();
    detaching.add(name);
    return run().finally(() => detaching.delete(name));
  }

  respond(name: string, request: RegionRequest): Promise<RegionReply> {
    return respond(this.context, this.#supervisor, name, request);
  }

  async receiveCopy(name: string, frames: AsyncIterable<CopyFrame>, signal?: AbortSignal): Promise<void> {
    await receiveCopy(this.context, name, frames, signal);
    // The other regions learn of the copy from its own views, even if the sender crashes now.
    await this.#tryOpen(name);
  }

  /** Returns the compute node that can serve another region's SQL, or null if this one can. */
  async findSqlServer(name: string, linkId: string, sender: string): Promise<Peer | null> {
    try {
      const parts = await this.#supervisor.partsOf(name);
      const from = senderOfLink(parts?.link.state ?? null, linkId);
      if (from !== null) {
        await this.#supervisor.senders.admit(name, regionOf(from), sender);
        return null;
      }
    } catch (error) {
      if (error instanceof VolumeHeld) return error.primary;
      throw error;
    }
    throw new TidemarkError(
      'GLOBAL_NOT_FOUND',
      `volume '${name}' in region '${this.region}' is not replicated to the sender's region`,
    );
  }

  serveSql(name: string, linkId: string, channel: PeerChannel<FromPrimary, ToPrimary>): void {
    const link: ServedLink = serveSql(this.context, name, linkId, channel, () => this.#served.delete(link));
    this.#served.add(link);
  }

  /** Call it before the volumes are closed or moved. */
  stop(): void {
    this.#supervisor.stop();
  }

  /** Call it after the volumes are closed. */
  close(): void {
    this.#supervisor.close();
    for (const link of [...this.#served]) link.close();
    this.context.regions.close();
  }

  async #tryOpen(name: string): Promise<void> {
    await this.#supervisor.open(name).catch((error: unknown) => this.#logUnopened(error));
  }

  #logUnopened(error: unknown): void {
    if (isTidemarkError(error, 'VOLUME_HELD')) return;
    this.context.logger.log(isTidemarkError(error) ? 'info' : 'error', 'could not open a global volume', {
      error,
    });
  }
}
