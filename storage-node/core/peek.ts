/** Serves combined peeks. Like every reply of the acceptor, theirs waits until the state that it reports is durable. */
import { tryOr } from '../../src/base/errors.ts';
import type { PgIndex, VolumeId } from '../../src/log/lsn.ts';
import { MAX_PEEKS, type SurveyReport } from '../../src/messages/peek.ts';
import { decodeName } from '../../src/register/codec.ts';
import { NAME_PREFIX } from '../../src/register/forgetting.ts';
import { refusal, refuse } from './api/refusals.ts';
import type { NodeContext, Request } from './segment/context.ts';
import { segmentStatus } from './status.ts';
import { peekAt, type Registers } from './registers/acceptor.ts';

const FIRST_PG = 0 as PgIndex;

export function onPeek(ctx: NodeContext, registers: Registers, { to, body }: Request<'peek'>): void {
  if (Math.max(body.keys.length, body.names.length) > MAX_PEEKS) {
    const because = refusal('TOO_LARGE', `a peek is limited to ${MAX_PEEKS} keys and as many names`);
    ctx.reply(to, refuse({ method: 'peek', body }, because, ctx));
    return;
  }
  const found = {
    registers: body.keys.map((key) => peekAt(ctx, registers, key)),
    reports: body.names.map((name) => reportOf(ctx, volumeNamed(registers, name))),
    refusal: null,
  };
  ctx.persist([], [{ to, reply: { method: 'peek', body: found } }]);
}

function reportOf(ctx: NodeContext, volume: VolumeId | null): SurveyReport {
  const segment = volume === null ? null : ctx.segments.get(volume, FIRST_PG);
  return {
    segments: segment === null ? [] : [segmentStatus(ctx, segment)],
    uptimeMs: Math.round(ctx.now.monotonicMs - ctx.startedAtMs),
    ...ctx.leases.openings.statusOf(volume ?? '', ctx.now.monotonicMs),
  };
}

function volumeNamed(registers: Registers, name: string): VolumeId | null {
  const { acceptedBallot, value } = registers.get(NAME_PREFIX + name);
  return tryOr(() => (acceptedBallot === null ? null : decodeName(value).volume), null);
}
