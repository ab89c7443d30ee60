/** Groups compute nodes by what they report, and names them in findings. */
import type { StatusFinding, FindingKind, ComputeFacts } from './findings.ts';

type Named = Pick<ComputeFacts, 'computeId'>;
type Part = 'tokens' | 'tls' | 'backup';
export type With<P extends Part> = ComputeFacts & { readonly [K in P]: NonNullable<ComputeFacts[K]> };

export function having<P extends Part>(nodes: readonly ComputeFacts[], part: P): readonly With<P>[] {
  return nodes.filter((node): node is With<P> => node[part] !== null);
}

export function nodesText(nodes: readonly Named[]): string {
  return `compute node${nodes.length === 1 ? '' : 's'} ${namesText(nodes)}`;
}

/** Returns a finding that lists who has which value, or none if all have the same. `what` completes "the compute nodes …". */
export function disagreement<Node extends Named>(
  nodes: readonly Node[],
  textOf: (node: Node) => string,
  { kind, what, remedy }: { readonly kind: FindingKind; readonly what: string; readonly remedy: string },
): readonly StatusFinding[] {
  const groups = Map.groupBy(nodes, textOf);
  if (groups.size < 2) return [];
  const values = [...groups].map(([value, group]) => `${namesText(group)}: ${value}`).sort();
  return [{ kind, problem: `the compute nodes ${what} (${values.join('; ')})`, remedy }];
}

function namesText(nodes: readonly Named[]): string {
  return new Intl.ListFormat('en-GB').format(nodes.map(({ computeId }) => computeId).sort());
}
