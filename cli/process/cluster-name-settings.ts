/** The cluster name, which storage nodes and compute nodes share. */
import { text } from './settings.ts';

export const CLUSTER_NAME_SETTINGS = {
  clusterName: {
    key: 'clusterName',
    placeholder: 'NAME',
    help: 'the same for all nodes of a cluster, which refuse those with another name or none, such as those of a copy; default: none',
    parse: text(),
  },
} as const;
