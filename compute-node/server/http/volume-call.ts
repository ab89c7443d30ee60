/** The target and caller of a request to a volume, as known before its body is read. */
import type { Settings } from '../../session/pragma-settings.ts';
import type { Caller } from '../access/caller.ts';

export interface VolumeCall {
  /** NAME or NAME@WHEN. */
  readonly volume: string;
  readonly caller: Caller;
  /** See routes.ts. */
  readonly place: string | null;
  readonly settings?: Settings | undefined;
  /** True if the request comes from `tidemark proxy`. */
  readonly isFromProxy?: boolean;
  /** True if another node may have run it already (session/repetition.ts). */
  readonly isRepeated?: boolean;
}
