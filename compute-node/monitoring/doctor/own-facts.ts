/** Collects what a compute node reports about its certificates and its backup store. */
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { expiryMsOf, parseCertificates } from '../../../src/adapters/tls/certificates.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { within } from '../../../src/adapters/within.ts';
import type { Deadlines } from '../../../src/base/deadlines.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { ObjectStore } from '../../../src/env/object-store.ts';
import type { BackupFacts, TlsFacts } from './findings.ts';

/** The store of the backups, which every compute node must see alike. */
export interface SharedStore {
  readonly settings: Pick<BackupFacts, 'url' | 'masterKey'>;
  readonly archive: { readonly store: ObjectStore };
  /** Why the node has not found the backup in a store that had one, or null. */
  readonly absence: TidemarkError | null;
}

/** The status waits this long for a call to the store. */
export const STORE_TIMEOUT_MS = 2_000;
const FINGERPRINT_CHARS = 16;

export function tlsFactsOf({ certificates: { pem, firstToExpire } }: Tls): TlsFacts {
  const cas = pem.clusterCa === null ? null : parseCertificates('--cluster-ca', pem.clusterCa);
  const fingerprints = cas?.map(({ fingerprint256 }) =>
    fingerprint256.replaceAll(':', '').toLowerCase().slice(0, FINGERPRINT_CHARS),
  );
  return {
    trustedCas: fingerprints === undefined ? null : [...new Set(fingerprints)],
    firstToExpire: {
      subject: (firstToExpire.subject ?? firstToExpire.subjectAltName ?? '').replaceAll('\n', ', '),
      fromMs: Date.parse(firstToExpire.validFrom),
      untilMs: expiryMsOf(firstToExpire),
    },
  };
}

/** `probe` names an object that another node has written to its own store, or is null. */
export async function backupFactsOf(
  backupStore: SharedStore,
  probe: string | null,
  deadlines: Deadlines,
): Promise<BackupFacts> {
  const { url, masterKey } = backupStore.settings;
  const { store } = backupStore.archive;
  const found = probe === null ? null : await tryStore(store.get(probeKey(probe)), deadlines);
  const error = found instanceof TidemarkError ? found : backupStore.absence;
  return {
    url,
    masterKey,
    failure: error && failureOf(error),
    seesProbe: probe === null || error !== null ? null : found !== null,
  };
}

/** A probe is outside `v1/`, so it never makes a store look used. */
export function probeKey(probe: string): string {
  return `probe-${probe}`;
}

/** Returns the result of the call, or its error. A late store is an error too, because it has proven nothing. */
export function tryStore<T>(call: Promise<T>, { factor }: Deadlines): Promise<T | TidemarkError> {
  const settled = call.catch((error: unknown) => (isTidemarkError(error) ? error : Promise.reject(error)));
  const timeoutMs = STORE_TIMEOUT_MS * factor;
  const late = new TidemarkError('TIMEOUT', `the store has not responded within ${timeoutMs / 1_000} s`, {
    nextStep: 'Run `tidemark status` again. If this persists, check the store and the network to it.',
  });
  return within<T | TidemarkError>(nodeTimers, timeoutMs, settled, late);
}

export function failureOf({ message, nextStep }: TidemarkError): NonNullable<BackupFacts['failure']> {
  return { message, nextStep: nextStep ?? null };
}
