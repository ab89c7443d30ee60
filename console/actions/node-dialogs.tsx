/** Questions about storage nodes, with the commands that do the same. */
import { useState } from 'preact/hooks';
import { admin, type NodeSummary } from '../../api/admin.ts';
import { ActionDialog } from '../../design/dialog.tsx';
import { tell } from '../../state/notices.ts';
import { drain, replace } from './node-work.ts';

export type NodeQuestion =
  | { readonly kind: 'add' }
  | { readonly kind: 'drain' | 'replace'; readonly nodeId: string };

interface NodeDialogProps {
  readonly question: NodeQuestion;
  readonly nodes: readonly NodeSummary[];
  readonly onClose: () => void;
}

export function NodeDialog({ question, nodes, onClose }: NodeDialogProps) {
  if (question.kind === 'add') return <AddNode onClose={onClose} />;
  if (question.kind === 'drain') return <DrainNode nodeId={question.nodeId} onClose={onClose} />;
  return <ReplaceNode nodeId={question.nodeId} nodes={nodes} onClose={onClose} />;
}

function AddNode({ onClose }: { readonly onClose: () => void }) {
  const [node, setNode] = useState('');
  return (
    <ActionDialog
      title="Add a storage node"
      verb="Add"
      isReady={/^[^=@\s]+=[^=@\s]+@\S+:\d+$/.test(node)}
      command={`tidemark node add ${node || 'NODE=AZ@HOST:PORT'}`}
      onClose={onClose}
      act={async () => {
        await admin.addNode(node);
        tell(`${node.replace(/=.*/, '')} is one of the cluster's storage nodes`);
      }}
    >
      <p class="soft">
        Start it first, with the same settings as the others. New segments are placed on it from then on.
      </p>
      <label class="labelled">
        Node, zone and address
        <input
          class="field"
          autofocus
          placeholder="az1-c=az1@10.0.0.7:7100"
          spellcheck={false}
          value={node}
          onInput={(event) => setNode(event.currentTarget.value.trim())}
        />
      </label>
    </ActionDialog>
  );
}

function DrainNode({ nodeId, onClose }: { readonly nodeId: string; readonly onClose: () => void }) {
  return (
    <ActionDialog
      title={`Empty ${nodeId}`}
      verb="Empty it"
      command={`tidemark node drain ${nodeId}`}
      onClose={onClose}
      act={async () => drain(nodeId)}
    >
      <p>
        What <b>{nodeId}</b> keeps moves to other nodes of its zone, while everything goes on. Nothing new is
        placed on it. It can be taken back at any time.
      </p>
    </ActionDialog>
  );
}

interface ReplaceNodeProps {
  readonly nodeId: string;
  readonly nodes: readonly NodeSummary[];
  readonly onClose: () => void;
}

function ReplaceNode({ nodeId, nodes, onClose }: ReplaceNodeProps) {
  const az = nodes.find((node) => node.nodeId === nodeId)?.az;
  const takers = nodes.filter((node) => node.az === az && node.nodeId !== nodeId && !node.draining);
  const [by, setBy] = useState(takers[0]?.nodeId ?? '');
  return (
    <ActionDialog
      title={`Replace ${nodeId}`}
      verb="Replace"
      isReady={by !== ''}
      command={`tidemark node replace ${nodeId} ${by || 'NEW'}`}
      onClose={onClose}
      act={async () => replace(nodeId, by)}
    >
      <p class="soft">
        Another node of zone {az} takes all that {nodeId} keeps, whether it still answers or not.
      </p>
      {takers.length === 0 ? (
        <p>Zone {az} has no other node that could take it. Add one first.</p>
      ) : (
        <label class="labelled">
          By
          <select class="field" value={by} onChange={(event) => setBy(event.currentTarget.value)}>
            {takers.map((taker) => (
              <option key={taker.nodeId}>{taker.nodeId}</option>
            ))}
          </select>
        </label>
      )}
    </ActionDialog>
  );
}
