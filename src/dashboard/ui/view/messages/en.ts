import type { Role } from '../histories.ts'
import { button, lane } from './button.ts'
import { NAMED_MAX } from './named-max.ts'
import type { Trouble, Troubled } from './troubled.ts'

const troubles: Readonly<Record<Trouble, readonly [one: string, several: string]>> = {
  dead: ['is stopped', 'are stopped'],
  paused: ['is paused', 'are paused'],
  silent: ['does not answer', 'do not answer'],
  starting: ['is starting', 'are starting'],
  cut: ['is cut off', 'are cut off'],
}

const listed = (nodes: readonly (number | string)[]): string =>
  nodes.length < 2 ? nodes.join() : `${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`

const keyspacesAre = (names: readonly string[]): string =>
  names.length > NAMED_MAX
    ? `${names.length} keyspaces are`
    : names.length === 1
      ? `Keyspace ${names[0]} is`
      : `Keyspaces ${listed(names)} are`

const rule = (needed: number): string =>
  `a leader needs ${needed}, so that two can never accept different writes`

const roles: Readonly<Record<Role | 'learner', string>> = {
  leader: 'leader',
  follower: 'follower',
  candidate: 'candidate',
  learner: 'learner',
  alone: 'no leader',
  superseded: 'old leader',
  dead: 'stopped',
  paused: 'paused',
  silent: 'no answer',
  starting: 'starting',
}

/** The English text of the dashboard. Text between backquotes is shown as code. */
export const en = {
  units: { hours: ' h', minutes: ' min', seconds: ' s' },
  condition: {
    unknown: 'No node is known yet',
    stopped: 'The cluster has no majority',
    needsMajority: 'Ordinary keyspaces, jobs, topics and sagas cannot be written.',
    reached: (most: number, all: number, needed: number) =>
      `${most} of ${all} nodes reach each other, and ${needed} are needed.`,
    electing: 'The nodes are electing a leader',
    waits: 'Writes are briefly delayed.',
    leads: (node: number, term: number) => `Node ${node} leads in term ${term}.`,
    well: (nodes: number) => (nodes === 1 ? 'The node is healthy' : `All ${nodes} nodes are healthy`),
    serve: (nodes: number) => `The other ${nodes} serve reads and writes.`,
    serveRest: (nodes: number) => `The other ${nodes} nodes serve the remaining keys.`,
    majority: (nodes: number) => `The other ${nodes} have a majority.`,
    missing: (all: readonly Troubled[]) => {
      const text = all
        .map(({ trouble, nodes }) =>
          nodes.length === 1
            ? `node ${nodes[0]} ${troubles[trouble][0]}`
            : `nodes ${listed(nodes)} ${troubles[trouble][1]}`,
        )
        .join(', ')
      return `${text[0]!.toUpperCase()}${text.slice(1)}`
    },
    steppedDown: (node: number, reached: number, all: number, needed: number) =>
      `Node ${node} stepped down because it reaches only ${reached} of ${all} nodes: ${rule(needed)}.`,
    cannotElect: (nodes: readonly number[], reached: number, all: number, needed: number) =>
      nodes.length === 1
        ? `Node ${nodes[0]} cannot elect a leader because it reaches only ${reached} of ${all} nodes: ${rule(needed)}.`
        : `Nodes ${listed(nodes)} cannot elect a leader because they reach only ${reached} of ${all} nodes: ${rule(needed)}.`,
  },
  access: {
    title: 'What works now',
    through: 'Through nodes',
    writes: 'Writes',
    reads: 'Reads',
    eventualReads: 'Eventual reads',
    ordinary: 'Ordinary keyspaces, jobs, topics and sagas',
    shares: { all: 'yes', some: 'some keys', none: 'no' },
    hint: 'A row holds for a client of any one of its nodes. In a network partition, each side may serve other keys. An eventual read may return an old value.',
    stillWritten: (names: readonly string[]) => `${keyspacesAre(names)} still accepting writes.`,
  },
  replicas: {
    partlyUnavailable: (names: readonly string[]) => `${keyspacesAre(names)} partly unavailable`,
    unavailable: (names: readonly string[]) => `${keyspacesAre(names)} unavailable`,
    underReplicated: (names: readonly string[]) => `${keyspacesAre(names)} under-replicated`,
    catchingUp: (nodes: readonly number[]): string =>
      nodes.length === 1 ? `Node ${nodes[0]} is catching up` : `Nodes ${listed(nodes)} are catching up`,
    stopNoOther: 'Stopping another node now could stop writes.',
    othersServed: 'The other keyspaces serve reads and writes.',
    dead: (nodes: readonly number[]): string =>
      nodes.length === 1
        ? `Node ${nodes[0]} was declared dead.`
        : `Nodes ${listed(nodes)} were declared dead.`,
    maintenance: 'Maintenance is on, so no rebuild starts.',
    title: 'Keyspaces that lack replicas',
    states: { healthy: 'healthy', 'under-replicated': 'under-replicated', unavailable: 'unavailable' },
    live: (live: number, all: number) => `${live} of ${all} replicas up to date`,
    units: { partitions: 'partitions', replicas: 'replicas', steps: 'steps' },
    rebuilding: (done: number, total: number, unit: string) =>
      `Rebuilding: ${done} of ${total} ${unit} complete`,
    waiting: 'No rebuild is running.',
    start: 'Start or reconnect the missing nodes.',
    lastResort: 'After a permanent loss:',
  },
  headline: {
    asking: 'Connecting to the nodes …',
    lost: 'The dashboard server is not responding',
    lostMeaning: 'This is the last known state. The nodes may still be healthy: check with `dure status`.',
    refused: 'You are no longer allowed to see this page',
    refusedMeaning: 'This is the last known state. Reload the page to sign in again.',
    nothing: 'No data for this time',
    nothingMeaning: 'Nodes keep 15 minutes of history, and lose it when they restart.',
    condition: 'Cluster health',
    long: 'for more than 15 min',
    lasted: (age: string) => `for ${age}`,
    lastedSince: (age: string, time: string) => `for ${age}, since ${time}`,
    since: (time: string) => `since ${time}`,
    live: 'Live',
    noAnswer: 'No answer',
    ago: (time: string, age: string) => `${time}, ${age} ago`,
    backToLive: 'Back to live',
  },
  store: {
    answers: (engine: string) => `${engine} is responding`,
    silent: (engine: string) => `${engine} is not responding`,
    lost: 'This is the last known state. Run `dure dashboard` again.',
    noServices: 'No service is registered.',
    durability: {
      'majority-synced': 'A write is confirmed when a majority of the servers has it on disk.',
      synced: 'A write is confirmed when the primary has it on disk.',
      memory: 'Writes are confirmed before they are on disk. A crash may lose them.',
    },
  },
  databases: {
    server: 'Server',
    role: 'Role',
    position: 'Position',
    behind: 'Lag',
    reads: 'Reads',
    none: 'No process has used `dure.databases` in the last 30 seconds.',
    roles: { primary: 'primary', replica: 'replica', unknown: 'unknown' },
    leftOut: {
      away: 'does not answer',
      'another-database': 'belongs to another database',
      'no-position': 'WAL functions are denied',
      'another-epoch': 'has not followed the new primary',
      behind: 'is too far behind',
    },
  },
  theme: {
    system: '◐ System',
    light: '☀ Light',
    dark: '☾ Dark',
    label: (choice: string) => `Colours: ${choice}. Change`,
  },
  nodes: {
    title: 'Nodes',
    roles,
    since: (role: string, age: string) => `${role}, ${age}`,
    described: (node: number, role: string) => `Node ${node}: ${role}`,
    draw: 'Drag a line across the nodes to partition the network.',
    cutInTwo: 'Partition',
    heal: 'Heal',
    node: 'Node',
    role: 'Role',
    term: 'Term',
    log: 'Log',
    behind: 'Lag',
    requests: 'Requests/s',
    unreached: 'Cannot reach',
    actions: 'Actions',
    start: button('Start', (node: number) => `Start node ${node}`),
    resume: button('Resume', (node: number) => `Resume node ${node}`),
    pause: button('Pause', (node: number) => `Pause node ${node}`),
    kill: button('Kill', (node: number) => `Kill node ${node}`),
    cutOff: button('Isolate', (node: number) => `Isolate node ${node}`),
  },
  commands: {
    onlyLooks:
      'This page cannot change the nodes. The dashboard of `dure up` can stop them and partition the network.',
    shownHere: 'Buttons show their commands here',
    done: 'done',
  },
  lanes: {
    last: (span: string) => `The last ${span}`,
    until: (span: string, time: string) => `${span} until ${time}`,
    hint: 'Click or use the arrow keys to see the cluster as it was then.',
    alsoThen: 'Also at this time:',
    sampled: 'Jobs, events, locks, sagas and services are counted every 5 to 60 seconds.',
    moment: 'Selected time',
    now: 'now',
    node: (node: number) => `Node ${node}`,
    leads: (term: number) => `leads, term ${term}`,
    requests: lane('Requests/s', 'Req/s'),
    p99: lane('p99 latency', 'p99'),
    behind: lane('Replication lag', 'Lag'),
    jobs: lane('Waiting jobs', 'Jobs'),
    events: lane('Consumer lag', 'Events'),
    deadLetters: lane('Dead letters', 'Dead'),
    locks: lane('Locks held', 'Locks'),
    lockWaits: lane('Lock waiters', 'Wait'),
    sagas: lane('Open sagas', 'Sagas'),
    stuckSagas: lane('Stuck sagas', 'Stuck'),
    services: lane('Services up', 'Services'),
    breakers: lane('Open breakers', 'Breakers'),
    tests: lane('Tests and chaos', 'Tests'),
    noTests: 'The verdicts of `dure chaos` and `dure test --endpoints` appear here.',
    verdicts: { good: 'passed', bad: 'failed', unknown: 'undecided' },
    quiet: (names: readonly string[]) => `Empty lanes: ${names.join(', ')}.`,
  },
  contents: {
    isNow: 'These details show the current state.',
    readAt: (time: string) => `The leader read this list at ${time}.`,
    wasEmpty: (time: string) => `This list was empty at ${time}.`,
    firstKept: (count: number) => `Only its first ${count} entries are kept.`,
    notKept: 'No list was recorded for this time. It is too old or too large, or no leader reported it.',
    looking: 'Loading …',
    old: (error: string) => `Showing the last known data: ${error}`,
    more: 'Show more',
    for: (age: string) => `for ${age}`,
    ago: (age: string) => `${age} ago`,
    in: (age: string) => `in ${age}`,
  },
  keys: {
    none: 'There are no keys yet. `npx dure put city:seoul \'{"population":9602000}\'` writes one.',
    keyspace: 'Keyspace',
    asOf: (index: string) =>
      `Values as of the selected time (log index ${index}, sampled each second). The store keeps no old versions, so overwritten values and deleted keys cannot be shown.`,
    writtenSince: 'written since',
    ownVersions:
      'These are the current values: this keyspace has its own version numbers, which cannot be matched to a time.',
    noIndex: 'These are the current values: the log index of the selected time is unknown.',
    prefix: 'Key prefix',
    isEmpty: 'This keyspace has no keys.',
    noneBegins: (prefix: string) => `No key begins with “${prefix}”.`,
    key: 'Key',
    value: 'Value',
    version: 'Version',
    bytes: (count: string) => `${count} bytes`,
    first: (count: number) => `The first ${count} keys. Type a prefix to see others.`,
    close: 'Close',
    write: (version: string) => `Overwrite version ${version}`,
    written: (version: string) => `written, version ${version}`,
    wasWritten: (version: string) => `Changed to version ${version}: load it`,
    copies: 'Version on each node',
    noAnswer: 'no answer',
    notThere: 'missing',
    ofVersion: (version: string) => `version ${version}`,
  },
  keyspaces: {
    ordinary: 'ordinary: every node has a replica, and one node leads',
    kept: 'Replication',
    quorum: (copies: number, write: number, read: number) =>
      `leaderless: ${copies} replicas, write quorum ${write}, read quorum ${read}`,
    primary: (copies: number, acknowledge: string) =>
      `primary-replica: ${copies} replicas, a write waits for ${acknowledge}`,
    split: 'sharded, with a leader for each partition',
    where: 'Find a key',
    whereHint: 'Type a key to see its replicas.',
    slot: (slot: string, all: string) => `Its slot is ${slot} of ${all}.`,
    share: 'Share of replicas',
    size: 'Size',
    keys: 'Keys',
    away: 'no answer',
    old: 'stale',
    newest: 'newest',
    forAnother: 'hinted',
    deleted: 'deleted',
    partition: 'Partition',
    from: 'From',
    leader: 'Leader',
    nodes: 'Nodes',
    noLeader: 'none',
    allLed: (count: number) =>
      count === 1 ? 'Its partition has a leader.' : `All ${count} partitions have a leader.`,
    unled: (partitions: readonly number[]) =>
      partitions.length === 1
        ? `Partition ${partitions[0]} has no leader: its keys allow only eventual reads.`
        : partitions.length > NAMED_MAX
          ? `${partitions.length} partitions have no leader (${partitions.slice(0, NAMED_MAX).join(', ')}, …): their keys allow only eventual reads.`
          : `Partitions ${listed(partitions)} have no leader: their keys allow only eventual reads.`,
    absent: (count: number): string =>
      count === 1
        ? '1 partition is on no node that answers: its keys cannot be read or written.'
        : `${count} partitions are on no node that answers: their keys cannot be read or written.`,
    copy: 'Replica',
    behind: 'Writes behind',
    states: { away: 'no answer' } as Readonly<Record<string, string>>,
  },
  locks: {
    none: 'No lock is held. `dure.lock(name, run)` acquires one.',
    lock: 'Lock',
    heldBy: 'Held by',
    waiting: 'Waiters, in order',
    election: 'Election',
    leads: 'Leader',
    next: 'Standby',
  },
  traces: {
    first: 'Sort by',
    orders: { worst: 'Failed, then slow', slowest: 'Slowest', newest: 'Newest' },
    began: 'Started',
    took: 'Duration',
    request: 'Request',
    matters: 'Finding',
    span: (name: string, service?: string) =>
      `The span "${name}"${service === undefined ? '' : ` in ${service}`}`,
    call: (name: string, caller: string, callee: string) => `The call "${name}" from ${caller} to ${callee}`,
    failed: (subject: string, error: string) => `${subject} failed: ${error}`,
    slow: (subject: string, selfMs: number, totalMs: number) =>
      `${subject} took ${selfMs} ms of the total ${totalMs} ms.`,
    usually: (ms: number) => `It usually takes ${ms} ms.`,
    retained: 'Nodes keep only recent traces, in memory. Failed and slow traces are kept the longest.',
    none: 'No traces have been received. `npx dure trace list` explains how to send them.',
    noneBefore: (time: string) => `No trace started in the minute before ${time}.`,
    missing: 'Waiting for this trace',
    missingWhy:
      'No responding node has it. Spans take a few seconds to arrive, and this page shows them when they do.',
    missingForever:
      'If nothing appears, the request was not sampled, its process ended before it sent the spans, or the trace is gone: nodes keep only recent traces, in memory.',
    spans: 'Spans',
    id: 'Trace ID',
    part: 'Span',
    all: (count: number) => `Show all ${count} spans`,
  },
  services: {
    none: 'No service has called another one in a trace in the last 15 minutes.',
    noneBefore: (time: string) => `No service called another one in the minute before ${time}.`,
    graph: 'Calls in the last 15 minutes',
    graphBefore: (time: string) => `Calls in the minute before ${time}`,
    legend:
      'An arrow leads from the caller to the callee. It shows the p99 latency, or the number of calls that failed. Point at a service to follow its calls.',
    busiestOnly: (count: number) => `Only the ${count} busiest arrows are drawn. The table lists all.`,
    from: 'Caller',
    to: 'Callee',
    calls: 'Calls',
    failed: 'Failed',
    half: 'p50',
    most: 'p99',
    someFailed: (failed: string) => `${failed} failed`,
    service: 'Service',
    state: 'State',
    up: 'Registered',
    down: 'Down',
    downMeans:
      'A service is down if its last instance disappeared without deregistering. It stays in this list until an instance registers, or for about a day.',
    process: 'Process',
    address: 'Address',
    since: 'Since',
    breakers: 'Circuit breakers',
    stopped: (by: string, route: string, url: string) => `open in ${by}: ${route} at ${url}`,
    trying: (by: string, route: string, url: string) => `half-open in ${by}: ${route} at ${url}`,
    guardStopped: (by: string) => `open in ${by}`,
    guardTrying: (by: string) => `half-open in ${by}`,
  },
  users: {
    none: 'There are no users, so anyone who can reach a node has full access. `npx dure user add shop --role "writer:orders/*"` adds one.',
    title: 'Users and audit log',
    user: 'User',
    roles: 'Roles',
    limits: 'Limits',
    created: 'Created',
    requests: (count: string) => `${count} requests/s`,
    bytes: (count: string) => `${count} bytes/s`,
    watches: (count: string) => `${count} watches`,
    connections: (count: string) => `${count} connections`,
    audit: 'Audit log',
    asOf: 'Users created later are hidden, and the audit log ends at the selected time. Roles and limits are the current ones, and removed users are missing.',
    noAudit: 'The audit log is empty.',
    time: 'Time',
    who: 'Who',
    administrator: 'an administrator',
    what: 'What',
    answer: 'Result',
    served: 'served',
    refused: 'refused',
    node: 'Node',
    times: (count: string) => `${count} times`,
  },
}

export type Messages = typeof en
