/**
 * The commands of global databases, and the entry points for the other region. A command rejects with
 * VOLUME_HELD if another compute node is the volume's primary, and can be repeated there.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { modeRefusal } from '../../src/register/mode.ts';
import { VolumeHeld } from '../cluster/io/primary-survey.ts';
import { volumeDropped } from '../log/write/writer-errors.ts';
import type { FromPrimary, Peer, PeerChannel, ToPrimary } from '../peers/messages.ts';
import type { ServedLink } from '../peers/served-link.ts';
import { modeChanged, modeOf } from '../volumes/modes.ts';
import type { AddRequest, Detached, GlobalStatus, PageObserver, PromoteRequest, Verified } from './api.ts';
import { globalNames, requireRoom } from './capacity.ts';
import { type GlobalContext, notReady, unknownRegion } from './link/context.ts';
import { nameTaken, receiveCopy, sendCopy } from './first-copy.ts';
import type { RegionLink } from './link/link.ts';
import { EMPTY_REPLY, type CopyFrame, type RegionReply, type RegionRequest } from './link/messages.ts';
import { detachHere, requireAtRest, respond } from './responder.ts';
import { ForwardingEngine } from './sql/forwarding-engine.ts';
import { serveSql } from './sql/served-sql.ts';
import { firstState, globalStateOf, isSource, modeWith } from './link/state.ts';
import { statusOf } from './status.ts';
import { GlobalSupervisor } from './supervisor.ts';
import { responseTimeoutMs, switchOver } from './switchover.ts';
import { checkTail } from './tail.ts';
import { verify } from './verify.ts';

const PAIR_ID_CHARS = 24;
/** How long a command waits for a step that needs no more than a few takeovers and round trips. */
const STEP_TIMEOUT_MS = 20_000;
/** After the volume is opened, `status` waits up to this long for the first message from the other region. */
const FIRST_CONTACT_MS = 500;

export class GlobalDatabases {
  readonly #context: GlobalContext;
  readonly #supervisor: GlobalSupervisor;
  readonly #served = new Set<ServedLink>();

  constructor(context: GlobalContext) {
    this.#context = context;
    this.#supervisor = new GlobalSupervisor(context);
  }

  get region(): string | null {
    return this.#context.regions.own;
  }

  /** The global volumes whose primary is this node. */
  get held(): readonly GlobalStatus[] {
    return this.#supervisor.links.map(statusOf);
  }

  /** Returns the names of all global volumes of the cluster. */
  names(): Promise<readonly string[]> {
    return globalNames(this.#context);
  }

  /** Opens the global volumes that have no primary. After an outage of both regions, no request would open them. */
  async resume(): Promise<void> {
    if (this.region === null) return;
    const logged = (error: unknown): void => {
      if (isTidemarkError(error, 'VOLUME_HELD')) return;
      this.#context.logger.log(isTidemarkError(error) ? 'info' : 'error', 'could not open a global volume', {
        error,
      });
    };
    for (const name of (await this.names().catch(logged)) ?? [])
      await this.#supervisor.open(name).catch(logged);
  }

  async status(name: string): Promise<GlobalStatus> {
    const link = await this.#linkOf(name);
    await link.until(() => link.heardAtMs !== null, link.openedAtMs + FIRST_CONTACT_MS - link.nowMs);
    await checkTail(link);
    return statusOf(link);
  }

  /** Resolves when the copy serves clients. */
  async add(name: string, request: AddRequest, { onProgress, signal }: PageObserver): Promise<GlobalStatus> {
    const { regions } = this.#context;
    const { copying, adding } = this.#supervisor;
    if (!regions.peers.includes(request.to)) {
      if (regions.peers.length === 0) throw unknownRegion(request.to, 'BAD_REQUEST');
      const what = request.to === regions.own ? "is this cluster's own region" : 'is not a known region';
      throw new TidemarkError('BAD_REQUEST', `'${request.to}' ${what}`, {
        nextStep: `Choose one that --peer-region names: ${regions.peers.join(', ')}.`,
      });
    }
    // An earlier attempt may still have to find out whether its copy arrived.
    if (!copying.has(name)) await this.#until(name, (link) => link?.state.phase !== 'adding');
    if (copying.has(name)) throw new TidemarkError('IN_USE', `volume '${name}' is already being copied`);
    copying.add(name);
    let link: RegionLink | null = null;
    try {
      link = await adding.take('', () => this.#beginAdding(name, request));
      if (link.state.phase === 'adding')
        await sendCopy(link, (progress) => onProgress({ kind: 'progress', ...progress }), signal);
    } finally {
      copying.delete(name);
      link?.notify();
    }
    const isServing = (current: RegionLink | null): boolean => {
      const { phase, maxLagMs } = current?.state ?? {};
      const partner = current?.partner;
      return phase === 'primary' && partner?.position != null && (maxLagMs === null || partner.isArmed);
    };
    if (await this.#until(name, isServing)) return this.status(name);
    throw notReady(
      `region '${request.to}' has the copy of volume '${name}', but has not caught up yet`,
      `Watch it with \`tidemark global status ${name}\`.`,
    );
  }

  async verify(name: string, observer: PageObserver): Promise<Verified> {
    return verify(await this.#linkOf(name), observer);
  }

  /** Makes the region `to` the primary region. The command works in either region. */
  async switchover(name: string, to: string): Promise<GlobalStatus> {
    await this.#untilRolesAreKnown(name);
    const link = await this.#linkOf(name);
    const { region, otherRegion, phase } = link.state;
    if (to !== region && to !== otherRegion)
      throw new TidemarkError(
        'BAD_REQUEST',
        `volume '${name}' is in the regions '${region}' and '${otherRegion}', not in '${to}'`,
      );
    if (phase === 'promoting' || (phase === 'offering' && to === region))
      throw notReady(
        `the regions of volume '${name}' are already changing their roles`,
        'Retry when that has ended.',
      );
    if (to === region && isSource(phase)) await this.#confirmPrimary(name);
    if (to === otherRegion && isSource(phase)) await switchOver(this.#supervisor, link);
    if (to === region && !isSource(phase)) {
      await link
        .callCopy({ kind: 'switchover' }, 2 * responseTimeoutMs(link))
        .catch((error: unknown) => Promise.reject(withDataLossHint(error)));
      await this.#untilPrimary(name, 0);
    }
    return this.status(name);
  }

  /** Makes this region the primary region. */
  async promote(name: string, { allowDataLoss, force, keyGap }: PromoteRequest): Promise<GlobalStatus> {
    const link = await this.#linkOf(name);
    const { region, otherRegion, phase, maxLagMs, isArmed } = link.state;
    if (!allowDataLoss) return this.switchover(name, region);
    if (phase === 'demoted' || phase === 'offering')
      throw notReady(
        `volume '${name}' is frozen here, because region '${otherRegion}' may have become its primary region`,
        `If that region is lost, run \`tidemark global detach ${name} --force\`.`,
      );
    if (isSource(phase)) await this.#confirmPrimary(name);
    if (phase === 'secondary') {
      if (maxLagMs !== null && !isArmed && !force)
        throw notReady(
          `region '${otherRegion}' may not enforce --max-lag yet, so both regions could write`,
          'Make sure that it is down, and add --force.',
        );
      await this.#context.volumes.whenReady();
      const { engine } = link.opened;
      if (engine instanceof ForwardingEngine) engine.abandonForwarded();
      await link.change((state) => ({ ...state, phase: 'promoting', keyGap }));
    }
    await this.#untilPrimary(name, 2 * (maxLagMs ?? 0));
    return statusOf(await this.#linkOf(name));
  }

  /** Ends the replication. Both copies become ordinary volumes. */
  async detach(name: string, force: boolean): Promise<Detached> {
    const { detaching } = this.#supervisor;
    if (!force || detaching.has(name)) return this.#detach(name, force);
    detaching.add(name);
    return this.#detach(name, force).finally(() => detaching.delete(name));
  }

  async #detach(name: string, force: boolean): Promise<Detached> {
    const link = await this.#linkOf(name);
    const { otherRegion, number } = link.state;
    if (this.#supervisor.copying.has(name))
      throw new TidemarkError('IN_USE', `volume '${name}' is being copied`, {
        nextStep: 'Stop `tidemark global add` instead.',
      });
    if (!force) requireAtRest(link, number);
    let isOtherDetached = true;
    let reply = EMPTY_REPLY;
    try {
      reply = await link.call({ kind: 'detach' }, force ? undefined : STEP_TIMEOUT_MS);
    } catch (error) {
      if (!isTidemarkError(error) || (!force && (link.hasEnded || error.code === 'GLOBAL_NOT_READY')))
        throw error;
      if (!force)
        throw new TidemarkError('UNAVAILABLE', `region '${otherRegion}' did not confirm: ${error.message}`, {
          nextStep: 'Retry, or add --force to detach only this region. Both regions may then accept writes.',
        });
      isOtherDetached = false;
    }
    await detachHere(link, null, reply.view);
    return { name, otherRegion, isOtherDetached };
  }

  respond(name: string, request: RegionRequest): Promise<RegionReply> {
    return respond(this.#context, this.#supervisor, name, request);
  }

  receiveCopy(name: string, frames: AsyncIterable<CopyFrame>, signal?: AbortSignal): Promise<void> {
    return receiveCopy(this.#context, name, frames, signal);
  }

  /** Returns the compute node that can serve the other region's SQL, or null if this one can. */
  async findSqlServer(name: string, pair: string): Promise<Peer | null> {
    try {
      const parts = await this.#supervisor.partsOf(name);
      if (parts?.link.state.pair === pair) return null;
    } catch (error) {
      if (error instanceof VolumeHeld) return error.primary;
      throw error;
    }
    throw new TidemarkError(
      'GLOBAL_NOT_FOUND',
      `volume '${name}' in region '${this.region}' is not the other copy`,
    );
  }

  serveSql(name: string, pair: string, channel: PeerChannel<FromPrimary, ToPrimary>): void {
    const link: ServedLink = serveSql(this.#context, name, pair, channel, () => this.#served.delete(link));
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
    this.#context.regions.close();
  }

  async #beginAdding(name: string, { to, maxLagMs }: AddRequest): Promise<RegionLink> {
    const { regions, modes, random, directory, volumes } = this.#context;
    const region = regions.own as string;
    const opened = await this.#supervisor.open(name);
    const mode = modeOf(opened);
    const known = globalStateOf(mode);
    // The request was repeated.
    if (known?.phase === 'primary' && known.otherRegion === to && known.maxLagMs === maxLagMs) {
      const link = await this.#linkOf(name);
      if ((await link.callCopy({ kind: 'exchange' })).view.stale === null) return link;
    }
    if (mode.kind !== 'writable' || mode.manager !== null)
      throw modeRefusal(name, mode, 'get a secondary region');
    directory.settings.requireModes();
    await requireRoom(this.#context, name);
    const question = { kind: 'prepare', from: region } as const;
    if ((await regions.call(name, { to, view: null, question }, STEP_TIMEOUT_MS)).hasVolume)
      throw nameTaken(name, to);
    const state = firstState({
      pair: random.id(PAIR_ID_CHARS),
      region,
      otherRegion: to,
      phase: 'adding',
      maxLagMs,
      anchors: [],
    });
    await modes.change(opened, modeWith(name, mode, state), { mustDrain: true });
    // A drop that read the mode before this change would leave the copy without its source.
    const generation = ((await volumes.lookup(name)).move?.generation ?? 0) + 1;
    if (!(await directory.names.claim(name, opened.log.volume, generation))) throw volumeDropped(name);
    return this.#linkOf(name);
  }

  async #linkOf(name: string): Promise<RegionLink> {
    const parts = await this.#supervisor.partsOf(name);
    if (parts !== null) return parts.link;
    throw new TidemarkError('GLOBAL_NOT_FOUND', `volume '${name}' is not replicated to another region`, {
      nextStep: `Add a region with \`tidemark global add ${name} --to REGION\`.`,
    });
  }

  /**
   * Confirms that the other region has not been promoted, before a command reports that this region is already the
   * primary region. Rejects if it has been promoted, or does not respond: this region then cannot know which
   * promotion number it would have to exceed.
   */
  async #confirmPrimary(name: string): Promise<void> {
    const parts = await this.#supervisor.partsOf(name);
    if (parts === null) throw modeChanged(name);
    const { link, gate } = parts;
    // The command was repeated after a promotion here, and no message has come from the other region since.
    if (gate?.isJustPromoted === true && link.other === null) return;
    const { region, otherRegion, number } = link.state;
    const { view } = await link.callCopy({ kind: 'exchange' }).catch((error: unknown) => {
      link.requireOpen();
      if (!isTidemarkError(error)) throw error;
      throw notReady(
        `region '${region}' already acts as the primary region of volume '${name}', but cannot confirm that region '${otherRegion}' has not been promoted since: ${error.message}`,
        `Nothing was changed. If it has, commits here will move to a tail when it returns. To keep them in the volume, run \`tidemark global detach ${name} --force\`.`,
      );
    });
    if (view.number <= number && view.phase !== 'promoting') return;
    throw notReady(
      `region '${otherRegion}' has been promoted, so this region becomes the secondary region of volume '${name}'`,
      `When it has rejoined, run \`tidemark global switchover ${name} --to ${region}\`.`,
    );
  }

  /** Waits until this region knows its role. After an outage, it may have missed a promotion, or still be rejoining. */
  async #untilRolesAreKnown(name: string): Promise<void> {
    const link = await this.#linkOf(name);
    if (isSource(link.state.phase))
      await link.call({ kind: 'exchange' }).catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
      });
    await this.#until(name, (current) => {
      if (current === null || current.state.stale !== null) return true;
      const { phase } = current.state;
      return phase === 'secondary' ? current.isAnchored : phase !== 'demoted' && !current.isOutranked;
    });
  }

  async #untilPrimary(name: string, extraMs: number): Promise<void> {
    const isPrimary = (link: RegionLink | null): boolean =>
      link?.state.phase === 'primary' && link.state.keyGap === 0;
    if (await this.#until(name, isPrimary, extraMs)) return;
    throw new TidemarkError(
      'OUTCOME_UNKNOWN',
      `this region has not become the primary region of volume '${name}' yet`,
      {
        nextStep: `See \`tidemark global status ${name}\`.`,
      },
    );
  }

  /**
   * Waits until the condition holds, even if the volume is reopened, and returns false at the timeout. The
   * condition gets null if the volume is not global.
   */
  async #until(name: string, condition: (link: RegionLink | null) => boolean, extraMs = 0): Promise<boolean> {
    const untilMs = this.#context.clock.now().monotonicMs + STEP_TIMEOUT_MS + extraMs;
    for (;;) {
      const link = (await this.#supervisor.partsOf(name))?.link ?? null;
      if (link === null || link.nowMs >= untilMs) return condition(link);
      if (await link.until(() => condition(link), untilMs - link.nowMs)) return true;
    }
  }
}

function withDataLossHint(error: unknown): unknown {
  if (!isTidemarkError(error, 'UNAVAILABLE')) return error;
  return new TidemarkError('UNAVAILABLE', error.message, {
    cause: error,
    nextStep:
      'If the primary region is lost, run `tidemark global promote --allow-data-loss` here. Its unreplicated commits can be merged when it returns.',
  });
}
