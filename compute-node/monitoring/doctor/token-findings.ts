/** Compares the token settings of compute nodes, and sums up the use of their keys. It is pure. */
import type { TokenFacts, TokenKeyFacts, TokenKeyUse } from '../../../src/access/token-facts.ts';
import type { StatusFinding } from './findings.ts';
import { disagreement, nodesText, type With } from './groups.ts';

type Node = With<'tokens'>;

/** A key that verifies tokens, over all compute nodes. */
export interface ClusterTokenKey extends Omit<TokenKeyFacts, 'isFetched'> {
  /** True if a compute node signs with it. */
  readonly isSigning: boolean;
}

export function tokenFindings(nodes: readonly Node[]): readonly StatusFinding[] {
  const signed = nodes.filter(({ tokens }) => tokens.keys.length > 0);
  return [
    ...disagreement(nodes, ({ tokens }) => keysText(tokens), {
      kind: 'token-keys',
      what: "accept different token keys, and refuse each other's tokens",
      remedy:
        'Put the public keys of all valid tokens into one file, and give it to every compute node as --auth-keys. A node reads a changed file without a restart.',
    }),
    ...signingFindings(nodes),
    ...disagreement(signed, ({ tokens }) => claimsText(tokens), {
      kind: 'token-claims',
      what: 'expect different claims in tokens',
      remedy: 'Restart them with the same --auth-audience and --auth-issuer.',
    }),
    ...disagreement(nodes, ({ tokens }) => tokens.administratorToken ?? 'none', {
      kind: 'administrator-token',
      what: 'have different administrator tokens',
      remedy: 'Restart them with the same --auth-token, or all without one.',
    }),
  ];
}

function signingFindings(nodes: readonly Node[]): readonly StatusFinding[] {
  const superseded = tokenKeysOf(nodes).filter(({ isSuperseded }) => isSuperseded);
  const behind = nodes.filter(({ tokens }) =>
    superseded.some((key) => key.fingerprint === tokens.signingKey),
  );
  if (behind.length > 0) {
    const problem = `the signing key of ${nodesText(behind)} has been superseded`;
    const remedy =
      'Copy the two files that `tidemark token rotate` has changed over those of --auth-keys and --token-signing-key. The node follows without a restart.';
    return [{ kind: 'signing-key', problem, remedy }];
  }
  return disagreement(nodes, ({ tokens }) => tokens.signingKey ?? 'none', {
    kind: 'signing-key',
    what: 'sign tokens with different keys',
    remedy: 'Copy one --token-signing-key file to every machine, and restart the nodes that had another.',
  });
}

export function tokenKeysOf(nodes: readonly Node[]): readonly ClusterTokenKey[] {
  const all = nodes.flatMap(({ tokens }) => tokens.keys);
  return [...Map.groupBy(all, ({ fingerprint }) => fingerprint)].map(([fingerprint, copies]) => ({
    fingerprint,
    isSuperseded: copies.some(({ isSuperseded }) => isSuperseded),
    isSigning: nodes.some(({ tokens }) => tokens.signingKey === fingerprint),
    use: copies.map(({ use }) => use).reduce(joinedUse),
  }));
}

/** Returns the peers that have accepted tokens which this node refuses. */
export function peersWithOtherTokens(own: TokenFacts, peers: readonly Node[]): readonly Node[] {
  const isKnown = ({ fingerprint, isFetched }: TokenKeyFacts, { keySetUrl }: TokenFacts): boolean =>
    (isFetched && keySetUrl === own.keySetUrl) || own.keys.some((key) => key.fingerprint === fingerprint);
  return peers.filter(({ tokens }) =>
    tokens.keys.some((key) => key.use !== null && (haveOtherClaims(own, tokens) || !isKnown(key, tokens))),
  );
}

/** A node that does not check a claim may still get the other's value in every token. */
function haveOtherClaims(a: TokenFacts, b: TokenFacts): boolean {
  return (['audience', 'issuer'] as const).some((claim) => a[claim] && b[claim] && a[claim] !== b[claim]);
}

/**
 * Returns a peer to which the node should leave its clients: it has accepted tokens that this node refuses, while this
 * node has accepted no signed token at all. Such a peer never leaves its own clients, so one node always stays.
 */
export function betterPeer(own: TokenFacts, peers: readonly Node[]): Node | undefined {
  if (own.keys.some(({ use }) => use !== null)) return undefined;
  // With a key in common, a rotation may be under way, and this node may have removed the other key on purpose.
  const sharesNone = ({ tokens }: Node): boolean =>
    haveOtherClaims(own, tokens) ||
    !tokens.keys.some(({ fingerprint }) => own.keys.some((key) => key.fingerprint === fingerprint));
  return peersWithOtherTokens(own, peers).find((peer) => peer.isServing && sharesNone(peer));
}

function joinedUse(a: TokenKeyUse | null, b: TokenKeyUse | null): TokenKeyUse | null {
  if (a === null || b === null) return a ?? b;
  const untilMs = a.untilMs === null || b.untilMs === null ? null : Math.max(a.untilMs, b.untilMs);
  return { ...(a.lastAtMs > b.lastAtMs ? a : b), untilMs };
}

function keysText({ keys, keySetUrl }: TokenFacts): string {
  const own = keys.filter(({ isFetched }) => !isFetched).map(({ fingerprint }) => fingerprint);
  return [...own.sort(), ...(keySetUrl === null ? [] : [`key set ${keySetUrl}`])].join(' + ') || 'none';
}

function claimsText({ audience, issuer }: TokenFacts): string {
  const text = (name: string, value: string): string => (value === '' ? `any ${name}` : `${name} ${value}`);
  return `${text('audience', audience)}, ${text('issuer', issuer)}`;
}
