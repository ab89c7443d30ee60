/**
 * A service outside the process that SQL functions can call, such as a model. A batch that needs it releases its
 * locks, and waits while the main thread makes the call. The engine only carries the feature's values between the
 * threads, so they must survive a structured clone. worker/external-batches.ts is the SQL thread's side.
 */
import type { Role } from '../../src/access/roles.ts';

export interface ExternalService {
  /** Returns what a client with `role` may use on `volume`, which is NAME or NAME@WHEN. */
  accessFor(volume: string, role: Role): unknown;
  /** Returns true if a statement may call the service, and so shares in its batch's wait for it. */
  mayCall(sql: string): boolean;
  /** Never rejects. */
  call(request: unknown, signal: AbortSignal): Promise<unknown>;
}
