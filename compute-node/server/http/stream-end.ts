/** Makes sure that a pipeline which closes its stream loses nothing that the client's program still counts on. */
import { outcomeUnknown } from '../../engine/outcome.ts';
import type { SessionError } from '../../session/errors.ts';
import { loneCallOf, loneCallRefusal } from '../../session/lone-pragma.ts';
import { NO_SETTINGS, type Settings } from '../../session/pragma-settings.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import { closesTransaction, type NativeClient, staysInTransaction } from './native-client.ts';

export interface PipelineCall {
  readonly stream: SessionStream;
  readonly native: NativeClient | null;
  readonly hasBaton: boolean;
  readonly scripts: readonly string[];
  /** Runs `work` on another stream, which shows the settings that the client's next one would have. */
  onFreshStream<T>(work: (stream: SessionStream) => Promise<T>): Promise<T>;
}

export interface StreamEnd {
  /** The error that the pipeline's statements get instead of running. */
  readonly refusal: SessionError | null;
  /** True if the stream stays open for as long as it has a transaction. */
  readonly isPostponed: boolean;
}

export const PLAIN_END: StreamEnd = { refusal: null, isPostponed: false };

/** Call it before a pipeline that closes its stream. */
export async function planEnd({
  stream,
  native,
  hasBaton,
  scripts,
  onFreshStream,
}: PipelineCall): Promise<StreamEnd> {
  if (native !== null && staysInTransaction(scripts, await stream.isAutocommit()))
    return { refusal: native.origin === null ? closesTransaction() : null, isPostponed: true };
  const lone = native?.origin == null ? loneCallOf(scripts) : null;
  if (lone === null || !(await stream.isAutocommit())) return PLAIN_END;
  // A client that has held its stream on purpose may restore a setting before it closes the stream.
  if (hasBaton && native === null && lone.settings.get('foreign_keys') !== false) return PLAIN_END;
  // On a stream with a baton, `describe` may already have applied the PRAGMA.
  const refusal = await (hasBaton
    ? onFreshStream((fresh) => loneCallRefusal(fresh, lone, stream.settings))
    : loneCallRefusal(stream, lone));
  return { refusal, isPostponed: false };
}

/** Returns the settings for the client's next stream. SQLite reports them, because a script may have failed midway. */
export async function settingsToKeep({ stream, scripts, onFreshStream }: PipelineCall): Promise<Settings> {
  const { settings } = stream;
  if (settings?.isChanged !== true || !(await stream.isAutocommit())) return settings?.kept ?? NO_SETTINGS;
  try {
    const isOn = await stream.enforcesForeignKeys();
    const isDefault = isOn === (await onFreshStream((fresh) => fresh.enforcesForeignKeys()));
    settings.keep(isDefault ? NO_SETTINGS : new Map([['foreign_keys', isOn]]));
    return settings.kept;
  } catch (error) {
    throw scripts.length === 0 || loneCallOf(scripts) !== null ? error : outcomeUnknown(error);
  }
}
