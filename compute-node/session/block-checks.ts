/** What the parts that serve clients need to obey an operator's blocks. rights/blocks.ts implements it. */
import type { TidemarkError } from '../../src/base/errors.ts';
import type { EngineConnection } from '../engine/api.ts';

export type DataAccess = 'read' | 'write';

export interface BlockChecks {
  /** Rejects with VOLUME_BLOCKED. */
  require(name: string, access: DataAccess): Promise<void>;
  /** Returns a client's connection that runs nothing while the volume's reads are blocked. */
  guard(name: string, connection: EngineConnection): EngineConnection;
  /** Calls `stop` if the volume's reads are or become blocked. Returns a function that ends the watch. */
  watchReads(name: string, stop: (refusal: TidemarkError) => void): () => void;
}
