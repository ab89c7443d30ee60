/**
 * Issues invitations, and admits the machines that present one.
 *
 * Invariants
 * 1. Until its secret is checked, a request causes no call, and learns nothing but that its secret is wrong.
 * 2. A refusal changes nothing, and does not use the invitation up.
 * 3. Until three zones have a machine, only the first machine invites. So all agree on a new cluster's nodes.
 * 4. An admission is on this machine's disk, and sent to all that respond, before the newcomer gets the keys.
 */
import pLimit from 'p-limit';
import * as v from 'valibot';
import { BUILD_VERSION } from '../../../../src/adapters/build-info.ts';
import { parseCertificates } from '../../../../src/adapters/tls/certificates.ts';
import { pinOf } from '../../../../src/adapters/tls/pin.ts';
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import { parseAz } from '../../../../src/register/node-list.ts';
import type { Cluster, IssuedInvitation } from '../directory.ts';
import { formatInvitation, invitationId, newSecret } from '../invitation.ts';
import { acceptedKeys } from '../key-sets.ts';
import type { Health } from './health.ts';
import type { MachineStore } from './machine-store.ts';
import { type Peers, RELAYED_MS } from './peers.ts';
import { interruptedAttempt, placeOf, type Sightings } from './placement.ts';
import { parseHost, probePorts } from '../ports.ts';
import { type Admission, mergeRosters, PORTS, ZONES, zonesOf } from '../roster.ts';
import { readSettings, type Variables } from '../settings-file.ts';

export const MAX_INVITATION_MS = 3_600_000;
/** An expired invitation is remembered for this long, so that its error can say so. */
const REMEMBER_MS = 7 * 86_400_000;
/** With a larger difference, one machine would refuse the fresh tokens of another. */
const MAX_CLOCK_DIFFERENCE_MS = 5_000;
const NEW_INVITATION = 'Run `tidemark invite` on a machine of the cluster for a new one.';

const JOIN_REQUEST = v.object({
  secret: v.string(),
  version: v.string(),
  nowMs: v.number(),
  authority: v.string(),
  host: v.string(),
  port: v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_536 - PORTS)),
  /** What the newcomer says on its ports. */
  greeting: v.string(),
  zone: v.optional(v.string()),
  replace: v.optional(v.string()),
});
export type JoinRequest = v.InferOutput<typeof JOIN_REQUEST>;

export interface Welcome {
  readonly cluster: Cluster;
  readonly settings: Variables;
}

export interface InviteRequest {
  /** The default is the number of zones without a machine, or else one. */
  readonly machines?: number | undefined;
  readonly lifetimeMs?: number | undefined;
}

export interface Invited {
  readonly invitation: string;
  readonly machines: number;
  readonly expiresAtMs: number;
}

/** What a machine tells an inviter. */
interface View {
  /** The ids of the other machines that respond to it. */
  readonly reached: readonly string[];
  readonly storageProblems: readonly string[];
}

export class Gate {
  readonly #store: MachineStore;
  readonly #peers: Peers;
  readonly #health: Health;
  readonly #oneAtATime = pLimit(1);

  constructor(store: MachineStore, peers: Peers, health: Health) {
    this.#store = store;
    this.#peers = peers;
    this.#health = health;
  }

  async invite({ machines: wanted, lifetimeMs = MAX_INVITATION_MS }: InviteRequest): Promise<Invited> {
    const { self, cluster } = this.#store;
    const emptyZones = ZONES - zonesOf(cluster.roster).length;
    if (emptyZones > 0 && self.invitation !== null) {
      throw badRequest('until the cluster has three machines, only its first one can invite', {
        nextStep: 'Run `tidemark invite` on the machine that ran `tidemark init`.',
      });
    }
    const secret = newSecret();
    const machines = wanted ?? Math.max(1, emptyZones);
    const expiresAtMs = Date.now() + lifetimeMs;
    await this.#store.change((file) => ({
      ...file,
      invitations: [
        ...file.invitations.filter((old) => old.expiresAtMs + REMEMBER_MS > Date.now()),
        { id: invitationId(secret), expiresAtMs, machinesLeft: machines },
      ],
    }));
    const pin = pinOf(acceptedKeys(cluster.keySets)[0].authority.cert);
    return { invitation: formatInvitation({ inviter: self, pin, secret }), machines, expiresAtMs };
  }

  /** Rejects with UNAUTHORIZED if the invitation is at fault. */
  async admit(body: unknown): Promise<Welcome> {
    const { id } = this.#invitationOf(body);
    const request = checked(body);
    return this.#oneAtATime(async () => {
      await this.#peers.sync();
      const { roster } = this.#store.cluster;
      const isRepetition = interruptedAttempt(roster, request)?.invitation === id;
      if (!isRepetition && this.#invitationOf(body).machinesLeft === 0)
        throw refused('the invitation has admitted all the machines that it was made for');
      const sightings = await this.#sightings();
      const { name, zone } = placeOf(roster, request, sightings);
      await this.#requireReachable(request, sightings);
      const settings = readSettings(this.#store.directory);
      const { authority, host, port } = request;
      const generation = 1 + roster.filter((earlier) => earlier.name === name).length;
      const place = { name, zone, host, port, generation };
      await this.#record(
        { id: pinOf(authority), authority, ...place, invitation: id, stage: 'admitted' },
        isRepetition,
      );
      await this.#peers.sync();
      return { cluster: this.#store.cluster, settings };
    });
  }

  async view(): Promise<View> {
    const [reached, storageProblems] = await Promise.all([
      this.#peers.reached(),
      this.#health.storageProblems(),
    ]);
    return { reached, storageProblems };
  }

  #invitationOf(body: unknown): IssuedInvitation {
    const id = v.is(v.pick(JOIN_REQUEST, ['secret']), body) ? invitationId(body.secret) : null;
    const issued = this.#store.file.invitations.find((invitation) => invitation.id === id);
    if (issued === undefined) throw refused('this machine does not know the invitation');
    if (issued.expiresAtMs <= Date.now())
      throw refused(`the invitation expired at ${new Date(issued.expiresAtMs).toISOString()}`);
    return issued;
  }

  async #sightings(): Promise<Sightings> {
    const { self, others } = this.#store;
    const own = await this.view();
    const views = new Map([[self.id, own]]);
    await Promise.all(
      others
        .filter(({ id }) => own.reached.includes(id))
        .map(async (other) =>
          views.set(other.id, await this.#peers.call<View>(other, 'view', {}, RELAYED_MS)),
        ),
    );
    return {
      reached: new Set(views.keys()),
      alive: new Set([self.id, ...views.values().flatMap(({ reached }) => reached)]),
      storageProblems: new Map([...views].map(([id, view]) => [id, view.storageProblems])),
    };
  }

  async #requireReachable({ host, port, greeting }: JoinRequest, { reached }: Sightings): Promise<void> {
    const { self, others } = this.#store;
    const require = async (from: Admission): Promise<void> => {
      const problem = await (from === self
        ? probePorts({ host, port }, greeting)
        : this.#peers.call<string | null>(from, 'probe', { host, port, greeting }, RELAYED_MS));
      if (problem === null) return;
      throw badRequest(`${from.name} cannot reach the new machine: ${problem}`, {
        nextStep: `Check --address, and let the machines reach each other on the ports ${port} to ${port + PORTS - 1}.`,
      });
    };
    await Promise.all([self, ...others.filter(({ id }) => reached.has(id))].map(require));
  }

  #record(admission: Admission, isRepetition: boolean): Promise<void> {
    const spent = (issued: IssuedInvitation): IssuedInvitation =>
      issued.id === admission.invitation && !isRepetition
        ? { ...issued, machinesLeft: issued.machinesLeft - 1 }
        : issued;
    return this.#store.change(({ cluster, invitations, ...own }) => ({
      ...own,
      invitations: invitations.map(spent),
      cluster: { ...cluster, roster: mergeRosters(cluster.roster, [admission]) },
    }));
  }
}

/** The version comes first, because another release may send other fields. */
function checked(body: unknown): JoinRequest {
  const { version } = body as Partial<JoinRequest>;
  if (version !== BUILD_VERSION) {
    throw badRequest(`the new machine has Tidemark ${version}, but its inviter runs ${BUILD_VERSION}`, {
      nextStep: `Install ${BUILD_VERSION} on the new machine, and upgrade all machines afterwards.`,
    });
  }
  if (!v.is(JOIN_REQUEST, body)) throw badRequest('the request to join is malformed');
  const aheadMs = body.nowMs - Date.now();
  if (Math.abs(aheadMs) > MAX_CLOCK_DIFFERENCE_MS) {
    const offset = `${Math.round(Math.abs(aheadMs) / 1_000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'}`;
    throw new TidemarkError('CLOCK_SKEW', `the new machine's clock is ${offset} its inviter's`, {
      nextStep: 'Synchronize the clocks of all machines, for example with `timedatectl set-ntp true`.',
    });
  }
  if (body.zone !== undefined) parseAz(body.zone);
  const [authority] = parseCertificates("the new machine's CA", body.authority);
  return { ...body, host: parseHost(body.host), authority: authority.toString() };
}

function refused(why: string): TidemarkError {
  return new TidemarkError('UNAUTHORIZED', why, { nextStep: NEW_INVITATION });
}
