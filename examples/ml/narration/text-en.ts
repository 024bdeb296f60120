export const en = {
  welcome:
    'A small neural network learns which customers will leave. Its checkpoints, experiment log, feature store, cache and model registry each make a different trade-off. Three nodes are starting on this machine.',
  unexpected: 'The expected effect did not occur in this run. If the machine is busy, run the example again.',
  trainer: {
    title: '1. A killed trainer',
    plan: (epochs: number, fatalEpoch: number): string =>
      `A workflow trains the network for ${epochs} epochs, and saves a checkpoint after each. Trainer A is killed before it saves epoch ${fatalEpoch}. Trainer B must wait for A's lease to expire, so this takes a while.`,
    header: ['Trainer', 'Epoch', 'Loss', 'Started from'],
    randomWeights: 'random weights',
    legend: ["Loss: the model's error on the training data. Lower is better."],
    why: (repeatedEpoch: number): string =>
      `Trainer B loaded the last checkpoint and continued with epoch ${repeatedEpoch}. The final weights are identical to those of an uninterrupted run, because a checkpoint holds the whole state of the training.`,
    kept: (checkpoints: string): string => `These checkpoints are kept: ${checkpoints}.`,
    logged: (lineage: string): string => `The experiment log reads: ${lineage}.`,
  },
  lostNode: {
    title: '2. A checkpoint outlives its node',
    plan: (epoch: number, stallMs: number): string =>
      `One node, the primary, stores each checkpoint and sends it to two replicas. While epoch ${epoch} is saved, replication stalls for ${stallMs} ms. The primary is killed as soon as it acknowledges that checkpoint. This happens once in each mode, on a simulated cluster, where the timing is exact.`,
    header: ['Replication', 'Acknowledged', 'Killed', 'Newest checkpoint left'],
    modes: { 1: 'asynchronous', 2: 'semi-synchronous' },
    inStall: 'during the stall',
    afterStall: 'after the stall',
    node: (node: number): string => `node ${node}`,
    epoch: (epoch: number): string => `epoch ${epoch}`,
    legend: ['Acknowledged: when the trainer was told that the checkpoint was saved.'],
    whyKept: (epoch: number): string =>
      `With semi-synchronous replication, the primary waited until a replica had the checkpoint. The trainer had to wait too, but epoch ${epoch} survived.`,
    whyLost: (epoch: number, survivingEpoch: number): string =>
      `With asynchronous replication, the primary responded while it had the only copy. Epoch ${epoch} was acknowledged and then lost, so training must go back to the checkpoint of epoch ${survivingEpoch}.`,
  },
  earlyMetric: {
    title: '3. A metric before its experiment',
    plan: 'A trainer records an experiment, and then its metric. Network partitions let the experiment reach only nodes 1 and 2, and the metric only nodes 2 and 3. A dashboard on node 3 then reads the metric, and looks up its experiment. This happens once for each kind of read, on a simulated cluster.',
    header: ['Read', 'Metric', 'Experiment'],
    levels: { eventual: 'eventual', causal: 'causal' },
    found: 'found',
    missing: 'missing',
    legend: ['An eventual read asks one replica. A causal read asks two of the three.'],
    whyAnomaly:
      'The eventual reads showed an effect without its cause: a metric of an experiment that did not seem to exist. Node 3 responded from its own replica, which had missed the first write.',
    whyPrevented:
      'The causal reads found both. The experiment was on two nodes before the metric was written, and any two of three nodes include one of those.',
  },
  featureStore: {
    title: "4. The feature store's latency",
    plan: (rounds: number, delayMs: number): string =>
      `The feature store holds the model's inputs, and every prediction reads it. A client updates a customer's features on node 1, and immediately reads them on node 2, ${rounds} times. Messages between the nodes are delayed by ${delayMs} ms, as between data centers. Majority quorums are measured for comparison.`,
    header: ['Quorums', 'N', 'W', 'R', 'Write', 'Read', 'Stale reads'],
    names: ['feature store', 'majority'],
    share: (count: number, total: number): string => `${count} of ${total}`,
    legend: [
      'N: replicas of each key.',
      'W and R: replicas that a write and a read wait for.',
      'Write and Read: median latency.',
      'Stale reads: reads that missed the write before them.',
    ],
    whyFast: (readMs: string, majorityReadMs: string): string =>
      `A read of the feature store took ${readMs} instead of ${majorityReadMs}. With W 1 and R 1, a node responds from its own replica, without waiting for a round trip to another node.`,
    whyStale: (staleReads: number, total: number): string =>
      `The price is freshness: ${staleReads} of its ${total} reads missed the latest write, which had not reached node 2 yet. No majority read did, because with W + R > N every read overlaps every write. For a prediction, slightly old features are usually good enough.`,
  },
  batches: {
    header: ['Server', 'Model version', 'Customers', 'At risk', 'Computed', 'Cached'],
    legend: [
      'At risk: customers who will probably leave.',
      'Computed: predictions for which the server ran the model.',
      'Cached: predictions that it found in the cache.',
    ],
  },
  cache: {
    title: '5. A shared inference cache',
    plan: (version: number): string =>
      `The model registry promotes version ${version} to production. The servers on nodes 2 and 3 load it, and are asked about the same customers, one after the other.`,
    why: (computed: number): string =>
      `The second server did not run the model at all. The first had stored its ${computed} predictions in the cache that they share.`,
  },
  partition: {
    title: '6. A server in a network partition',
    plan: 'Another run registers a new version. Then a partition isolates node 1. Its server tries to promote that version, and is asked twice for predictions. After the partition heals, it promotes the version again, and is asked once more.',
    network: 'Network',
    isolated: 'partitioned',
    healed: 'healed',
    whyRefused: (nextVersion: number, liveVersion: number): string =>
      `The registry chose consistency. Without a majority it could not promote version ${nextVersion}, and version ${liveVersion} stayed in production, so the two sides never disagreed about the model.`,
    whyAvailable: (answered: number): string =>
      `The feature store chose availability. With R 1, the isolated node returned the features of all ${answered} customers from its own replica.`,
    whyCached:
      'The shared cache was unreachable, so the server computed the predictions and kept them in its own memory, where the second request found them.',
    whyRecomputed: (version: number): string =>
      `After the partition, the promotion succeeded. All predictions were computed again for version ${version}, because the version is part of the cache key.`,
  },
}

export type Text = typeof en
