/**
 * The session layer's view of an open volume or point in time. volumes/open.ts decides when volumes are
 * opened.
 */
import { EVERYTHING, type Grant, readOnlyGrants } from '../../src/access/roles.ts';
import type { Binding } from '../../src/access/binding.ts';
import type { EngineConnection } from '../engine/api.ts';

export interface VolumeSessions {
  /** The volume's name. A point in time is named by its LSN. */
  readonly name: string;
  /** True for a point in time. Its name must not be resolved again, because another volume may have it by then. */
  readonly isFixed?: boolean;
  connect(): Promise<EngineConnection>;
}

/**
 * Finds a volume by name, or a point in time by NAME@WHEN, and opens it if necessary. A volume is found for every
 * new stream, and again when a stream's engine has ended, so that streams survive a take-over. Rejects with
 * VOLUME_NOT_FOUND or any error from opening a volume.
 */
export type ResolveVolume = (name: string, connectOptions: VolumeConnectOptions) => Promise<VolumeSessions>;

export interface VolumeConnectOptions {
  /** True if this compute node should serve the reads, whichever node is the primary. */
  readonly isNearby: boolean;
  /** The client's rights, on this volume and on others. */
  readonly grants: readonly Grant[];
  /** The rights of the client's token, if the client has given some of them up. */
  readonly tokenGrants?: readonly Grant[];
  /** The client's name and address, for the audit log, and the binding of its token. */
  readonly client?: {
    readonly name: string;
    readonly from: string | null;
    readonly binding?: Binding | undefined;
  };
}

/** The options for applications that embed a compute node. */
export const EMBEDDED_CONNECT_OPTIONS: VolumeConnectOptions = { isNearby: false, grants: EVERYTHING };

/** With `isReadOnly`, the connection has at most the role `read`, on every volume. */
export type Connect = (isReadOnly?: boolean) => Promise<EngineConnection>;

/**
 * Returns the function with which a stream connects to `volume`, at first and after its engine has ended. The
 * first connection pins a relative point in time such as `main@-15m`.
 */
export function connector(
  resolve: ResolveVolume,
  volume: string,
  connectOptions = EMBEDDED_CONNECT_OPTIONS,
): Connect {
  let fixed: VolumeSessions | null = null;
  return async (isReadOnly = false) => {
    if (isReadOnly) {
      const options = { ...connectOptions, grants: readOnlyGrants(connectOptions.grants) };
      return (await resolve(fixed?.name ?? volume, options)).connect();
    }
    const sessions = fixed ?? (await resolve(volume, connectOptions));
    if (sessions.isFixed === true) fixed = sessions;
    return sessions.connect();
  };
}
