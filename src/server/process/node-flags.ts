import { type Command, InvalidArgumentError } from 'commander'
import { logLevels } from '../log/log.ts'

/** The flags of a node, under the headings of the help. `node-arguments.ts` validates their values. */
const groups: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'Identity:': {
    '--node-id <number>': 'id of this node',
    '--cluster-id <name>': 'name of the cluster; nodes and clients of another cluster are rejected',
    '--directory <path>': 'data directory',
    '--members <list>': 'peer address of every member, this one included: 1=host:7001,2=…',
    '--config <file>': 'read options from a JSON file, such as { "nodeId": 1 }; flags take precedence',
  },
  'First start only:': {
    '--initialize': 'create a founding member in an empty directory',
    '--join': 'instead of --initialize: join a running cluster after dure member add',
    '--found': 'all nodes are new and start now, so hold an election without waiting',
  },
  'Network:': {
    '--listen <host:port>':
      'listening address for peers and clients, if it differs from --members (containers, NAT)',
    '--http <host:port>': 'address of the HTTP API, metrics and dashboard (default: 127.0.0.1:8080)',
    '--http-allowed-hosts <names>':
      "comma-separated Host names to allow, besides IP addresses, localhost, and this node's in --http and --members",
  },
  'Self-healing:': {
    '--zone <name>': 'availability zone or rack of this node; replicas are spread over zones',
    '--dead-after <time>':
      'rebuild the replicas of a node that has been down for this long; use one value on all nodes (default: 5m)',
    '--rebuild-rate <number>': 'MiB per second that this node sends to new replicas (default: 8)',
    '--election-timeout <time>':
      'silence of the leader before an election; raise it on all nodes for slow disks or distant zones (default: 400ms)',
  },
  'Security:': {
    '--certificates <path>': 'enable mutual TLS, with the directory from dure certificates create',
    '--first-user <file>': 'add the first administrator once, with the file from dure user first',
    '--insecure': 'allow listening beyond this machine without encryption or authentication',
  },
  'Monitoring:': {
    '--log-level <level>': `${logLevels.join(', ')} (default: info)`,
    '--webhook <url>':
      'URL, or env:NAME, that receives alerts: lost majority, diverged replicas, warnings, dead letters',
    '--backup-warning <time>': 'warn when the last backup is this old, or off (default: 2d)',
    '--otlp-port <port>':
      'also receive OpenTelemetry traces on this port of 127.0.0.1, such as 4318; one node per machine holds it',
    '--traces-to <url>':
      'export failed and slow traces to an OpenTelemetry collector or Zipkin (http://…/api/v2/spans); a URL, or env:NAME',
    '--traces-share <fraction>': 'sampling rate for exporting the other traces (default: 0.05)',
  },
  'Testing:': {
    '--allow-faults': 'accept fault injection; never in production',
    '--fault-disk <fault>': 'unsynced: keep unsynced writes in memory only',
  },
}

export function withNodeFlags(command: Command): Command {
  for (const [heading, flags] of Object.entries(groups)) {
    command.optionsGroup(heading)
    for (const [flag, description] of Object.entries(flags)) {
      const option = command.createOption(flag, description)
      command.addOption(option.required ? option.argParser(notAFlag) : option)
    }
  }
  return command.addOption(command.createOption('--end-with-stdin').hideHelp())
}

/** With an empty variable, `--directory $DATA --initialize` would otherwise name the directory `--initialize`. */
function notAFlag(value: string): string {
  if (value.startsWith('--')) throw new InvalidArgumentError('The value is missing.')
  return value
}
