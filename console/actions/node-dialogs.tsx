/** The dialogs for actions on storage nodes. Each one shows the equivalent command. */
import { useState } from 'preact/hooks';
import { admin } from '../api/admin.ts';
import { Select } from '../design/controls.tsx';
import { ActionDialog } from '../design/dialog.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { useRequest } from '../state/use-request.ts';
import { notify } from '../state/notices.ts';
import { reloadData } from '../state/revision.ts';
import { drain, replace, scrub } from './node-work.ts';

export function Scrub() {
  return (
    <ActionDialog title="Check all data" verb="Check" command="tidemark scrub" act={async () => scrub()}>
      <p>
        Every storage node verifies its data against its checksums and the other copies, and repairs any
        damage. Reads and writes continue.
      </p>
    </ActionDialog>
  );
}

export function AddNode() {
  const [node, setNode] = useState('');
  const isComplete = /^[^=@\s]+=[^=@\s]+@\S+:\d+$/.test(node);
  return (
    <ActionDialog
      title="Add a storage node"
      verb="Add"
      isReady={isComplete}
      command={`tidemark node add ${node || 'NODE=AZ@HOST:PORT'}`}
      act={async () => {
        await admin.addNode(node);
        reloadData();
        notify(`Added ${node.replace(/=.*/, '')} to the cluster`);
      }}
    >
      <p class="soft">
        Start the node first, with the same settings as the others. It then receives new segments, and takes
        over from lost or much fuller nodes of its zone.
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
        {node !== '' && !isComplete && (
          <span class="hint">Write the node’s id, its zone and its address as NODE=AZ@HOST:PORT</span>
        )}
      </label>
    </ActionDialog>
  );
}

export function DrainNode({ nodeId }: { readonly nodeId: string }) {
  return (
    <ActionDialog
      title={`Drain ${nodeId}`}
      verb="Drain"
      command={`tidemark node drain ${nodeId}`}
      act={async () => drain(nodeId)}
    >
      <p>
        The segments and metadata of <b>{nodeId}</b> move to other nodes in its zone, while reads and writes
        continue. No new segments are placed on it. You can cancel the drain at any time.
      </p>
    </ActionDialog>
  );
}

export function RemoveNode({ nodeId }: { readonly nodeId: string }) {
  return (
    <ActionDialog
      title={`Remove ${nodeId}`}
      verb="Remove"
      command={`tidemark node remove ${nodeId}`}
      act={async () => {
        await admin.removeNode(nodeId);
        reloadData();
        notify(`Removed ${nodeId} from the cluster`);
      }}
    >
      <p>
        Nothing is left on <b>{nodeId}</b>, so it can leave the list of storage nodes. Stop it afterwards if
        it still runs.
      </p>
    </ActionDialog>
  );
}

export function ReplaceNode({ nodeId }: { readonly nodeId: string }) {
  const listed = useRequest(() => admin.nodes(), []);
  const nodes = listed.value ?? [];
  const az = nodes.find((node) => node.nodeId === nodeId)?.az;
  const takers = nodes
    .filter(
      (node) => node.az === az && node.nodeId !== nodeId && node.reachable && !node.draining && !node.lost,
    )
    .sort((a, b) => (a.segments ?? 0) - (b.segments ?? 0));
  const [chosen, setBy] = useState<string | null>(null);
  const by = chosen ?? takers[0]?.nodeId ?? '';
  return (
    <ActionDialog
      title={`Replace ${nodeId}`}
      verb="Replace"
      isReady={by !== ''}
      command={`tidemark node replace ${nodeId} ${by || 'NEW'}`}
      act={async () => replace(nodeId, by)}
    >
      <p class="soft">
        Another node in the same zone takes over all segments and metadata of {nodeId}, even if that node does
        not respond.
      </p>
      {listed.error !== null && <ErrorNotice error={listed.error} again={listed.again} />}
      {listed.value === null ? null : takers.length === 0 ? (
        <p>Zone {az} has no other node that can replace it. Add one first.</p>
      ) : (
        <label class="labelled">
          Replacement
          <Select value={by} options={takers.map((taker) => [taker.nodeId, taker.nodeId])} onChoose={setBy} />
        </label>
      )}
    </ActionDialog>
  );
}
