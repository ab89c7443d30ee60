/** Removes from the messages between regions what release 0.4.0 neither sends nor reads. */
import type {
  BacktrackTarget,
  PairView,
  Question,
  RegionReply,
  RegionRequest,
} from '../../../compute-node/features/global/link/messages.ts';

export function pairRequest({ to, view, question }: RegionRequest): RegionRequest {
  return { to, view: pairView(view), question: pairQuestion(question) };
}

export function pairReply({ view, hasVolume, bytes, gone, ...reply }: RegionReply): RegionReply {
  const openings = reply.openings.map(({ lsn, micros, backtrack }) => ({
    lsn,
    micros,
    backtrack: backtrack && pairTarget(backtrack),
  }));
  return { view: pairView(view), hasVolume, bytes, gone, openings };
}

function pairView(view: PairView | null): PairView | null {
  if (view === null) return null;
  const { pair, phase, number, lastOffer, isArmed, stale, stalled = null, lsn, position, settings } = view;
  const promotion = view.promotion && { fork: view.promotion.fork, start: view.promotion.start };
  return { pair, phase, number, promotion, lastOffer, isArmed, stale, stalled, lsn, position, settings };
}

function pairQuestion(question: Question): Question {
  switch (question.kind) {
    case 'pull':
      return { kind: 'pull', after: { lsn: question.after.lsn, micros: question.after.micros } };
    case 'backtrack':
      return { kind: 'backtrack', target: pairTarget(question.target) };
    case 'prepare':
      return { kind: 'prepare', from: question.from };
    case 'switchover':
    case 'detach':
      return { kind: question.kind };
    default:
      return question;
  }
}

function pairTarget({ lsn, yours }: BacktrackTarget): BacktrackTarget {
  return { lsn, yours };
}
