/** The findings about the machines of `tidemark init` and `join`, and the remedies that apply on those. It is pure. */
import type { MachineReport, MachinesReport } from '../../../src/messages/machines.ts';
import type { FindingKind, StatusFinding } from './findings.ts';

const RESTART = 'run `tidemark restart --rolling`.';
const SAME_SETTINGS = `The machines pass their own keys on within ten seconds. If this stays, give all the same settings.env and the same files of your own, and ${RESTART}`;

/** A machine writes its nodes' files and flags itself, so the remedies for separate nodes would not last. */
const REMEDIES: Partial<Record<FindingKind, string>> = {
  version: `Install the newest of them on every machine, and ${RESTART}`,
  'administrator-token': SAME_SETTINGS,
  'token-keys': SAME_SETTINGS,
  'token-claims': SAME_SETTINGS,
  'signing-key': `A compute node reads its key at its start, so ${RESTART}`,
  'master-key': SAME_SETTINGS,
  'trusted-cas':
    'The machines agree within ten seconds. If this stays, check that they reach each other on their second port, and that no disk is full.',
  'certificate-expiry':
    'Renew it if it is your own --https-cert. A machine renews the others itself, unless its disk is full or its clock is wrong.',
  'unshared-store': `Mount one share at that path on every machine. Or stop one machine, set another TIDEMARK_BACKUP in every settings.env, start it once with \`tidemark serve --override-protection backup\`, and ${RESTART}`,
};

export function withMachines(
  findings: readonly StatusFinding[],
  report: MachinesReport,
): readonly StatusFinding[] {
  const rotation: StatusFinding = {
    kind: 'rotation',
    problem: 'a rotation of the keys is unfinished, so the old ones still work',
    remedy: 'When every application has a new token, run `tidemark rotate` on any machine.',
  };
  return [
    ...report.machines.flatMap(machineFindings),
    ...findings.map((finding) => ({ ...finding, remedy: REMEDIES[finding.kind] ?? finding.remedy })),
    ...(report.isRotating ? [rotation] : []),
  ];
}

function machineFindings({ name, url, state }: MachineReport): readonly StatusFinding[] {
  const { hostname } = new URL(url);
  if (state === null) {
    const replace = `run \`tidemark invite\` on another machine, and \`tidemark join INVITATION --address ADDRESS --replace ${name}\` on a new one`;
    const remedy = `Start it on ${hostname}, with \`systemctl start tidemark\` or \`tidemark serve\`. If it is gone for good, ${replace}.`;
    return [{ kind: 'machine', problem: `the machine ${name} does not respond`, remedy }];
  }
  if (state.problem === null) return [];
  const remedy = `This passes if it is starting or catching up. Otherwise look in the folder logs on ${hostname}, correct the cause, and ${RESTART}`;
  return [{ kind: 'machine', problem: `the machine ${name} is not ready: ${state.problem}`, remedy }];
}
