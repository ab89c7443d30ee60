/** A combined peek reads several registers, and what a survey needs of several volumes, in one call. */
import type { Refusal } from './refusal.ts';
import type { RegisterPrepareReply, Stamped } from './registers.ts';
import type { StatusReply } from './status.ts';

/** The most keys, and the most names, in one request. */
export const MAX_PEEKS = 128;

export interface PeekRequest extends Stamped {
  readonly clusterId: string;
  readonly keys: readonly string[];
  /** The names of the volumes to survey. The node resolves each by its own copy of the register, which may be outdated. */
  readonly names: readonly string[];
}

/** The part of a node's status that shows a volume's primary and epochs. */
export type SurveyReport = Pick<StatusReply, 'segments' | 'uptimeMs' | 'openerId' | 'openerAgeMs'>;

export interface PeekReply {
  /** One entry for each key. */
  readonly registers: readonly RegisterPrepareReply[];
  /** One entry for each name. It lists only the segment of the first PG, if that is active here. */
  readonly reports: readonly SurveyReport[];
  readonly refusal: Refusal | null;
}
