import { type Command, Option } from 'commander'
import { NODE_NUMBER_MAX } from '../cluster/local/layout.ts'
import { messageOf } from '../foundation/error-details.ts'
import type { CommandContext } from './command-context.ts'
import type { GlobalOptions } from './options.ts'
import { addressList, secretUrl, storeNumber, wholeNumber } from './parse/arguments.ts'

/** The default for `--timeout-ms`. It is short, because a user is waiting at the terminal. */
const TIMEOUT_MS = 5_000

export function addGlobalOptions(program: Command, context: CommandContext): void {
  program
    .optionsGroup('Store options:')
    .option('--directory <path>', 'data directory of a local cluster or an embedded store', './data/local')
    .addOption(
      new Option(
        '--base-port <port>',
        'first HTTP port of a local cluster; peer ports start at port + 101 (default: 8080 and 7001)',
      ).argParser(wholeNumber(1, 65_000)),
    )
    .addOption(
      new Option('--connect <host:port,...>', 'peer addresses of a remote Dure cluster').argParser(
        addressList,
      ),
    )
    .option('--certificates <path>', 'TLS directory from dure certificates create')
    .option('--etcd <host:port,...>', 'etcd endpoints; prefix with https:// for TLS', (text) =>
      // If the list contains credentials, split it only at commas that follow a port. Splitting at a comma inside a
      // password would leave fragments that error messages fail to redact.
      text.split(text.includes('@') ? /(?<=:\d{1,5}\/?),/ : ',').map((endpoint) => endpoint.trim()),
    )
    .option(
      '--postgres <url>',
      'PostgreSQL URL, or env:NAME; also reads PGPASSWORD and DURE_POSTGRES_SCHEMA',
      secretUrl(context),
    )
    .option(
      '--server <name=url>',
      'a server of openStores; repeat it, or set DURE_POSTGRES_SERVERS',
      (text, earlier: readonly string[] = []) => [...earlier, text],
    )
    .addOption(new StoreOption('--store <number>', 'one of the stores on those servers'))
    .hook('preAction', readStoreOption)
    .option('--cassandra <url>', 'cassandra://host:port,.../keyspace?copies=3; also reads DURE_CASSANDRA_*')
    .addOption(
      new Option(
        '--kafka <host:port,...>',
        'Kafka brokers; SASL and TLS are read from DURE_KAFKA_*',
      ).argParser(addressList),
    )
    .addOption(
      new Option('--node <number>', 'send requests only to this node').argParser(
        wholeNumber(1, NODE_NUMBER_MAX),
      ),
    )
    .optionsGroup('Request options:')
    .option('--keyspace <name>', 'keyspace of the keys', 'default')
    .addOption(
      new Option(
        '--consistency <level>',
        'read consistency; strong by default, except in leaderless keyspaces',
      )
        .choices(readLevels)
        // Accept any text here. The `preAction` hook below validates the level once the command is known, because a
        // command may define its own `--consistency` levels.
        .argParser((text) => text),
    )
    .addOption(
      new Option('--timeout-ms <ms>', 'timeout of each request')
        .argParser(wholeNumber(1, 600_000))
        .default(TIMEOUT_MS),
    )
    .option('--json', 'print JSON')
    .hook('preAction', (_program, command) => {
      const level = program.opts<GlobalOptions>().consistency
      const hasOwn = command.options.some(({ long }) => long === '--consistency')
      if (hasOwn || level === undefined || readLevels.includes(level)) return
      const allowed = `Allowed choices are ${readLevels.join(', ')}.`
      command.error(`error: option '--consistency <level>' argument '${level}' is invalid. ${allowed}`)
    })
}

/** Its value has another name, because `dure test` and `dure maelstrom test` have a `--store` of their own. */
class StoreOption extends Option {
  override attributeName(): string {
    return 'storeNumber'
  }
}

/** Commander gives every `--store` to the program. This passes it on to a command that has its own, or parses it. */
function readStoreOption(program: Command, command: Command): void {
  const text: string | undefined = program.getOptionValue('storeNumber')
  if (text === undefined) return
  if (command.options.some(({ long }) => long === '--store')) {
    command.setOptionValueWithSource('store', text, 'cli')
    program.setOptionValueWithSource('storeNumber', undefined, 'default')
    return
  }
  try {
    program.setOptionValueWithSource('storeNumber', storeNumber(text), 'cli')
  } catch (error) {
    command.error(`error: option '--store <number>' argument '${text}' is invalid. ${messageOf(error)}`)
  }
}

const readLevels: readonly string[] = ['strong', 'causal', 'eventual']
