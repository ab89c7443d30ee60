/** `tidemark node` lists, adds, drains, replaces and removes storage nodes, and stops and starts those of `up`. */
import type { Command } from 'commander';
import type { NodeSummary, OperationProgress } from '../../compute-node/operations/nodes.ts';
import { AdminClient, type OperationEnd } from '../../client/remote/admin.ts';
import { requestSwitch } from '../../client/local-cluster/control.ts';
import { switchedText } from '../reports/switch-report.ts';
import { DATA_OPTION, directoryOf } from './data-option.ts';
import type { CliContext } from '../terminal/context.ts';
import { tableText } from '../reports/table-text.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import type { Style } from '../terminal/style.ts';
import { addTargetOptions, printResult, type TargetFlags, targetOf } from './target-options.ts';
import { printableFields } from '../terminal/width.ts';
import { hungDiskText } from '../../src/messages/voting.ts';
import { plural } from '../text/plural.ts';

interface NodeFlags extends TargetFlags {
  readonly cancel?: boolean;
  readonly revert?: boolean;
}

const NODE_FORM = 'NODE=AZ@HOST:PORT';
const SWITCHES = [
  ['stop', 'Crash a node or a zone of the cluster that `tidemark up` runs here, and keep it down.'],
  ['start', 'Start a node or a zone that `node stop` has stopped, and wait until it serves.'],
] as const;

export function addNodeCommand(program: Command, context: CliContext): void {
  const node = program
    .command('node')
    .description('List, add, drain, replace and remove storage nodes, or stop and start local ones.');
  const sub = (name: string, description: string): Command =>
    addTargetOptions(node.command(name, name === 'list' ? { isDefault: true } : {}))
      .description(description)
      .option('--json', name === 'list' ? 'print one JSON object' : 'print one JSON object per line');

  sub('list', 'List the storage nodes.').action(async (flags: NodeFlags) => {
    const nodes = await new AdminClient(targetOf(flags, context)).nodes();
    context.stdout.write(
      flags.json === true
        ? `${JSON.stringify({ nodes }, null, 2)}\n`
        : nodesText(printableFields(nodes), context.style),
    );
  });

  sub(
    'add',
    'Add a running storage node to the cluster. It takes over from lost or much fuller nodes of its zone.',
  )
    .argument(`<${NODE_FORM}>`, 'node to add, such as az1-c=az1@10.0.1.9:7100')
    .action(async (added: string, flags: NodeFlags) => {
      await new AdminClient(targetOf(flags, context)).addNode(added);
      const id = added.split('=')[0] ?? added;
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify({ added })}\n`
          : `Added ${id} to the cluster. It will receive new volumes and protection groups, and repairs and balancing can move copies to it. To retire another node in its favor, run 'tidemark node replace OLD ${id}'.\n`,
      );
    });

  sub('drain', 'Move all segments and metadata off a storage node, to other nodes in its zone.')
    .argument('<NODE>', 'id of the storage node')
    .option('--cancel', 'revert unfinished moves, and let the node accept segments again')
    .action(async (nodeId: string, flags: NodeFlags) => {
      const body = flags.cancel === true ? { cancel: true } : {};
      await changeNode(nodeId, 'drain', body, flags, context);
    });

  sub('replace', 'Move all segments and metadata from one storage node to another in the same zone.')
    .argument('<OLD>', 'id of the node to replace')
    .argument('<NEW>', 'id of the replacement node')
    .option('--revert', 'revert unfinished moves')
    .action(async (nodeId: string, by: string, flags: NodeFlags) => {
      await changeNode(nodeId, 'replace', { by, revert: flags.revert === true }, flags, context);
    });

  sub('forget', 'Take a compute node that is gone for good off the list, which otherwise takes five minutes.')
    .argument('<COMPUTE-NODE>', 'id of the compute node')
    .action(async (id: string, flags: NodeFlags) => {
      const admin = new AdminClient(targetOf(flags, context));
      const result = await admin.call('DELETE /-/compute-nodes/NAME', { names: [id] });
      const text = result.removed ? `Forgot compute node ${id}.` : `No compute node ${id} is listed.`;
      printResult(context, flags, result, `${text}\n`);
    });

  sub('remove', 'Take a storage node off the list, after a drain, a replacement or a repair has emptied it.')
    .argument('<NODE>', 'id of the storage node')
    .action(async (nodeId: string, flags: NodeFlags) => {
      const removed = await new AdminClient(targetOf(flags, context)).removeNode(nodeId);
      const text = removed
        ? `Removed ${nodeId} from the cluster. Stop it if it still runs, and delete it from the --nodes of the other processes.`
        : `${nodeId} was already removed.`;
      context.stdout.write(`${flags.json === true ? JSON.stringify({ node: nodeId, removed }) : text}\n`);
    });

  for (const [action, description] of SWITCHES) {
    node
      .command(action)
      .description(description)
      .argument('<NAME>', 'a storage node (az1-a), a zone (az1) or a compute node (compute)')
      .option(...DATA_OPTION)
      .action(async (name: string, flags: { readonly data?: string }) => {
        const switched = await requestSwitch(directoryOf(flags, context), { action, name });
        context.stdout.write(`${switchedText(switched)}\n`);
      });
  }
}

async function changeNode(
  nodeId: string,
  how: 'drain' | 'replace',
  body: object,
  flags: NodeFlags,
  context: CliContext,
): Promise<void> {
  context.finishWithoutReader();
  const isJson = flags.json === true;
  let shown = '';
  const onProgress = (progress: OperationProgress): void => {
    if (isJson) {
      context.stdout.write(`${JSON.stringify(progress)}\n`);
      return;
    }
    const text = progressText(nodeId, progress);
    if (text !== shown) context.stderr.write(`${text}\n`);
    shown = text;
  };
  const end = await new AdminClient(targetOf(flags, context)).changeNode(nodeId, how, body, onProgress);
  context.stdout.write(isJson ? `${JSON.stringify(end)}\n` : endText(printableFields(end)));
}

function progressText(nodeId: string, progress: OperationProgress): string {
  if (progress.kind === 'end') return '';
  if (progress.kind === 'registers') return `${progress.volume}: registers moved`;
  if (progress.kind === 'metadata') return `the cluster's metadata moved to ${progress.to}`;
  if (progress.kind === 'clearing')
    return `${nodeId} is deleting ${plural(progress.segments, 'segment')} that it no longer hosts`;
  const { volume, pg, phase, to, doneSegments, totalSegments } = progress;
  const what = `${volume} PG ${pg}`;
  const where = to === null ? '' : ` to ${to}`;
  const doing = {
    waiting: `${what}: waiting for another membership change`,
    proposing: `${what}: proposing the move${where}`,
    filling: `${what}: copying${where}`,
    ending: `${what}: finishing the move${where}`,
    done: `${what}: moved`,
    reverted: `${what}: reverted`,
  }[phase];
  return `[${doneSegments}/${totalSegments}] ${doing}`;
}

function endText({ node, movedSegments, revertedChanges, notes }: OperationEnd): string {
  const outcomes = [
    ...(revertedChanges > 0
      ? [`${plural(revertedChanges, 'change')} reverted; completed moves were not undone.`]
      : []),
    ...(movedSegments > 0 ? [`${plural(movedSegments, 'segment')} moved off ${node}.`] : []),
  ];
  const outcome = outcomes.join('\n') || `Nothing was left to do for ${node}.`;
  return `${[outcome, ...notes].join('\n')}\n`;
}

function nodesText(nodes: readonly NodeSummary[], style: Style): string {
  const head = ['az', 'node', 'address', 'state', 'registers', 'segments', 'disk', 'version'];
  const rows = [...nodes]
    .sort((a, b) => (a.az < b.az ? -1 : a.az > b.az ? 1 : a.nodeId < b.nodeId ? -1 : 1))
    .map((node) => [
      node.az,
      node.nodeId,
      node.address,
      stateText(node, style),
      node.bootstrap ? 'cluster' : '',
      node.segments === null ? '' : String(node.segments),
      node.diskBytes === null ? '' : formatBytes(node.diskBytes),
      node.version ?? '',
    ]);
  return tableText(head, rows, new Set([5, 6]), style);
}

function stateText(node: NodeSummary, style: Style): string {
  const { reachable, draining, lost, vacated, segments, diskHungMs } = node;
  if (lost) return vacated ? style.yellow('lost, vacated') : style.red('lost');
  if (vacated) return style.yellow(reachable ? 'drained, vacated' : 'unreachable, vacated');
  if (!reachable) return style.red(draining ? 'unreachable, draining' : 'unreachable');
  const hung = hungDiskText({ diskHungMs });
  if (hung !== null) return style.red(hung);
  if (!draining) return style.green('up');
  return segments === 0 ? style.yellow('drained') : style.yellow('draining');
}
