/** Turns the facts of the compute nodes into findings. It is pure. The node that asked for the facts comes first. */
import { DAY_MS } from '../../../src/backup/limits.ts';
import type { StatusFinding, ComputeFacts } from './findings.ts';
import { disagreement, having, nodesText } from './groups.ts';
import { tokenFindings } from './token-findings.ts';

/** For a short-lived certificate, the finding begins in the last quarter of its lifetime instead. */
const EXPIRY_NOTICE_MS = 30 * DAY_MS;

export function findingsOf(nodes: readonly ComputeFacts[], nowMs: number): readonly StatusFinding[] {
  return [
    ...tokenFindings(having(nodes, 'tokens')),
    ...storeFindings(nodes),
    ...masterKeyFindings(nodes),
    ...caFindings(nodes),
    ...expiryFindings(nodes, nowMs),
    ...versionFindings(nodes),
  ];
}

function storeFindings(all: readonly ComputeFacts[]): readonly StatusFinding[] {
  const nodes = having(all, 'backup');
  const failing = nodes.flatMap(({ computeId, backup: { failure } }) =>
    failure === null ? [] : { computeId, ...failure },
  );
  const findings = [...Map.groupBy(failing, ({ message }) => message)].map(
    ([message, group]): StatusFinding => ({
      kind: 'backup-store',
      problem: `${nodesText(group)} cannot use the backup store: ${message}`,
      remedy: group[0]?.nextStep ?? 'Give it access to the store. The backup then resumes by itself.',
    }),
  );
  const [writer] = nodes;
  const apart = nodes.filter(({ backup }) => backup.seesProbe === false);
  if (writer === undefined || apart.length === 0) return findings;
  const { url } = writer.backup;
  return findings.concat({
    kind: 'unshared-store',
    problem: `the backup store is not shared: ${nodesText(apart)} cannot see what ${writer.computeId} writes to ${url}, so each has only a part of the backup`,
    remedy:
      'Give all compute nodes one store: a bucket, or a share that is mounted on every machine. Start one of them once with --override-protection backup --backup STORE, and remove --backup from the others.',
  });
}

function masterKeyFindings(nodes: readonly ComputeFacts[]): readonly StatusFinding[] {
  return disagreement(having(nodes, 'backup'), ({ backup }) => backup.masterKey ?? 'none', {
    kind: 'master-key',
    what: 'encrypt the backup with different master keys',
    remedy:
      'Copy the key file that `tidemark keys rotate` has changed to every machine; `tidemark keys list FILE` shows its ids. Restart the nodes that get their keys from a command or a variable.',
  });
}

function caFindings(nodes: readonly ComputeFacts[]): readonly StatusFinding[] {
  return disagreement(having(nodes, 'tls'), ({ tls }) => tls.trustedCas?.toSorted().join(' + ') ?? 'none', {
    kind: 'trusted-cas',
    what: 'trust different CAs',
    remedy: 'Copy the same --cluster-ca file to every machine. The processes read it without a restart.',
  });
}

function expiryFindings(nodes: readonly ComputeFacts[], nowMs: number): readonly StatusFinding[] {
  const expiring = having(nodes, 'tls').filter(({ tls: { firstToExpire } }) => {
    const { fromMs, untilMs } = firstToExpire;
    return untilMs - nowMs <= Math.min(EXPIRY_NOTICE_MS, (untilMs - fromMs) / 4);
  });
  const groups = Map.groupBy(expiring, ({ tls: { firstToExpire } }) => {
    const { subject, untilMs } = firstToExpire;
    const time = `${new Date(untilMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
    return `${subject}, ${untilMs <= nowMs ? 'expired' : 'expires'} on ${time}`;
  });
  return [...groups].map(([expiry, group]) => ({
    kind: 'certificate-expiry',
    problem: `a certificate of ${nodesText(group)}, ${expiry}`,
    remedy:
      'Renew it with `tidemark certs create`, or with the tool that issued it, and copy the new files over the old ones. The processes read them without a restart.',
  }));
}

function versionFindings(nodes: readonly ComputeFacts[]): readonly StatusFinding[] {
  return disagreement(nodes, ({ version }) => version, {
    kind: 'version',
    what: 'run different versions',
    remedy: 'Install the newest of them everywhere, and restart the other nodes one at a time.',
  });
}
