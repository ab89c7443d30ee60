/** Finds mistyped environment variables. A process would otherwise ignore one, and run without its setting. */
import { badRequest } from './errors.ts';
import { typosBetween } from './unknown-names.ts';

const PREFIX = 'TIDEMARK_';

/** Every variable that Tidemark reads. One environment often serves all kinds of processes. */
export const VARIABLES: readonly string[] = `
  ADVERTISE ADVERTISE_URL ALLOW_ORIGIN ALLOW_PLAIN AUDIT_LOG AUDIT_LOG_BYTES AUDIT_STATEMENTS AUTH_AUDIENCE AUTH_ISSUER
  AUTH_KEYS AUTH_TOKEN AUTO_UPGRADE AZ BACKUP BACKUP_DAYS BACKUP_INTERVAL_MS BACKUP_VERIFY_MS BACKUP_VOLUMES BALANCE
  BLOCKING_IO BUSY_TIMEOUT_MS CACHE_DIR CACHE_DISK_BYTES CACHE_MEMORY_BYTES CLUSTER_CA CLUSTER_NAME COMMIT_TIMEOUT_MS
  COMPUTE_ID CONFIG DATA DATA_DIR DEADLINE_FACTOR DEFAULT_CONSISTENCY DEFAULT_VOLUME ENCRYPTION_KEY ENCRYPTION_KEY_COMMAND
  ENCRYPTION_KEY_FILE ERASE_WITHIN HISTORY HOST HTTPS_CERT HTTPS_KEY IDLE_CLOSE_MS IDLE_SLEEP_MS INSECURE JOIN JOURNAL_BYTES
  KEEP_ALIVE_MS LABEL LISTEN LOG_FORMAT LOG_LEVEL MACHINE_AGENT MAIN_WHILE_ALONE MAX_CONNECTIONS MAX_OPEN_VOLUMES MAX_SOCKETS MAX_SQL_THREADS
  MAX_TRANSACTION_BYTES MEMORY_BYTES METRICS_LISTEN METRICS_VOLUMES MODELS NODES NODE_ID OVERRIDE_PROTECTION
  PAGE_CACHE_BYTES PEER_REGION PEER_REGION_CA PEER_REGION_TOKEN_FILE PG_PAGES PORT PUBLIC_URL REGION REPAIR_AFTER
  SHORT_PATH SLOW_STATEMENT_MS SQL_MEMORY_BYTES STATEMENT_TIMEOUT_MS TEMP_BYTES TEMP_DIR THREAD_PER_VOLUME TLS_CA
  TLS_CERT TLS_KEY TOKEN_KEY TOKEN_SIGNING_KEY TRANSACTION_MEMORY_BYTES TRANSACTION_TIMEOUT_MS
  UNSAFE_REPLICA_TRANSACTIONS URL VOLUME_DOMAIN WINDOW_MS`
  .trim()
  .split(/\s+/)
  .map((name) => PREFIX + name);

/** Names of up to this length are so alike that a second typo makes another word. */
const SHORT_NAME_CHARS = PREFIX.length + 6;
/** People add, omit or confuse these endings, as in TIDEMARK_BACKUP_URL. */
const ENDING = /_(?:URL|DIR|FILE|PATH)$/;

/**
 * Throws BAD_REQUEST for an unknown variable that is close to a real one which is not set. Other unknown variables may
 * be the user's own.
 */
export function refuseMistypedVariables(env: Readonly<Record<string, string | undefined>>): void {
  for (const [name, value] of Object.entries(env)) {
    if (!value || VARIABLES.includes(name)) continue;
    const meant = closestTo(name.toUpperCase());
    if (meant === undefined || env[meant]) continue;
    throw badRequest(`the variable ${name} is not a setting, but ${meant} is`, {
      nextStep: 'Correct its name, or unset it.',
    });
  }
}

function closestTo(name: string): string | undefined {
  if (typosBetween(name.slice(0, PREFIX.length), PREFIX) > 2) return undefined;
  const [closest] = VARIABLES.map((real) => ({ real, typos: typosBetween(name, real) }))
    .filter(({ real, typos }) => typos <= (real.length > SHORT_NAME_CHARS ? 2 : 1))
    .sort((a, b) => a.typos - b.typos);
  return closest?.real ?? VARIABLES.findLast((real) => isOtherEnding(name, real));
}

function isOtherEnding(name: string, real: string): boolean {
  return (
    ENDING.test(name) && name.replace(ENDING, '') === real.replace(ENDING, '') && real !== `${PREFIX}URL`
  );
}
