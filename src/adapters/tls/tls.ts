/**
 * Holds a process's TLS state: its active certificates, and who may still connect in plaintext.
 *
 * Invariants
 * 1. The active certificates have passed `checkCertificates`. Files that fail the check change nothing.
 * 2. New certificates apply to new connections. An open one ends only if the CA of its peer is removed.
 */
import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import type { Logger } from '../logger.ts';
import {
  type Certificates,
  checkCertificates,
  expiryMsOf,
  parseCertificates,
  readTlsFiles,
  type TlsFiles,
} from './certificates.ts';
import { MemberSockets } from './member-sockets.ts';
import type { AllowPlain, TlsOptions } from './options.ts';

/**
 * The reload compares contents, not modification times. A rejected file can become valid without being
 * written, through `chmod` or when its validity period begins.
 */
const RELOAD_MS = 2_000;
const DAY_MS = 86_400_000;
/** For a short-lived certificate, the warning starts in the last quarter of its lifetime instead. */
const WARN_BEFORE_EXPIRY_MS = 30 * DAY_MS;
/** Refusals are logged at most this often, because a refused peer retries immediately. */
const REFUSAL_LOG_PAUSE_MS = 10_000;

export class Tls {
  readonly allowPlain: AllowPlain;
  readonly #paths: TlsFiles;
  readonly #logger: Logger;
  readonly #members = new MemberSockets();
  #certificates: Certificates;
  #timer: NodeJS.Timeout | null = null;
  #loggedProblem: string | null = null;
  #loggedExpiryMs = Number.NEGATIVE_INFINITY;
  #loggedRefusalMs = Number.NEGATIVE_INFINITY;
  #plainAdmitted = 0;

  /** Loads and watches the certificates without keeping the process alive. Rejects with BAD_REQUEST. */
  static async open(options: TlsOptions, logger: Logger): Promise<Tls> {
    const certificates = await checkCertificates(options, await readTlsFiles(options));
    return new Tls(options, certificates, logger);
  }

  private constructor(options: TlsOptions, certificates: Certificates, logger: Logger) {
    this.allowPlain = options.allowPlain;
    this.#paths = options;
    this.#certificates = certificates;
    this.#logger = logger;
    this.#watch();
  }

  get certificates(): Certificates {
    return this.#certificates;
  }

  /** True if cluster processes authenticate each other by certificate, false if TLS is only for clients. */
  get isMutual(): boolean {
    return this.#paths.clusterCa !== null;
  }

  /** The scheme of this process's URL. Compute nodes that have no certificate yet must be able to use it. */
  get scheme(): 'http' | 'https' {
    return this.allowPlain === 'all' ? 'http' : 'https';
  }

  /** The earliest certificate expiry, in milliseconds since the Unix epoch. */
  get expiryMs(): number {
    return expiryMsOf(this.#certificates.firstToExpire);
  }

  /** The number of times that `admitPlain` has returned true. */
  get plainAdmitted(): number {
    return this.#plainAdmitted;
  }

  admitPlain(who: 'client' | 'process'): boolean {
    const isAllowed = this.allowPlain === 'all' || (this.allowPlain === 'clients' && who === 'client');
    if (isAllowed) this.#plainAdmitted += 1;
    return isAllowed;
  }

  /** Notes a connection whose peer was verified with these certificates, which may have been replaced meanwhile. */
  noteMember(socket: TLSSocket, verifiedWith: Certificates): void {
    this.#members.add(socket);
    if (verifiedWith !== this.#certificates) this.#endUntrusted(verifiedWith);
  }

  logRefusal(from: string | undefined, why: string): void {
    if (performance.now() - this.#loggedRefusalMs < REFUSAL_LOG_PAUSE_MS) return;
    this.#loggedRefusalMs = performance.now();
    this.#logger.log('warn', 'rejected a connection', { from, why });
  }

  /** Activates the files if they have changed and are valid. Never rejects. */
  async reload(): Promise<void> {
    try {
      const pem = await readTlsFiles(this.#paths);
      if (!isDeepStrictEqual(pem, this.#certificates.pem)) {
        const before = this.#certificates;
        this.#certificates = await checkCertificates(this.#paths, pem);
        this.#logger.log('info', 'loaded new certificates', { expires: this.#expiryText });
        this.#endUntrusted(before);
      }
      this.#loggedProblem = null;
    } catch (error) {
      const { message } = error as Error;
      if (message === this.#loggedProblem) return;
      this.#loggedProblem = message;
      this.#logger.log('warn', 'the new certificates cannot be used: the old ones remain in use', { error });
    }
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  #endUntrusted(before: Certificates): void {
    const authoritiesOf = ({ pem }: Certificates): readonly X509Certificate[] =>
      pem.clusterCa === null ? [] : parseCertificates(this.#paths.clusterCa ?? '', pem.clusterCa);
    const trusted = authoritiesOf(this.#certificates);
    if (authoritiesOf(before).every((old) => trusted.some(({ raw }) => raw.equals(old.raw)))) return;
    const connections = this.#members.endUnlessSignedBy(trusted);
    this.#logger.log('info', 'ended the connections that a removed CA may have admitted', { connections });
  }

  get #expiryText(): string {
    return new Date(this.expiryMs).toISOString();
  }

  #watch(): void {
    this.#warnOfExpiry();
    this.#timer = setTimeout(async () => {
      await this.reload();
      if (this.#timer !== null) this.#watch();
    }, RELOAD_MS).unref();
  }

  #warnOfExpiry(): void {
    const { subject, validFrom } = this.#certificates.firstToExpire;
    const marginMs = Math.min(WARN_BEFORE_EXPIRY_MS, (this.expiryMs - Date.parse(validFrom)) / 4);
    const nowMs = Date.now();
    if (this.expiryMs - nowMs > marginMs || nowMs - this.#loggedExpiryMs < DAY_MS) return;
    this.#loggedExpiryMs = nowMs;
    this.#logger.log('warn', 'renew this certificate: new connections will fail once it expires', {
      subject,
      expires: this.#expiryText,
    });
  }
}
