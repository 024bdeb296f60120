// Runs `dure up` with five nodes, sample cities and the example shop.
import { once } from 'node:events'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from '../paths.js'
import { ALL_CITIES, BUNDLES, SAMPLE_CITIES, SHOP } from './files.js'
import { generated } from './generated.js'

const HELP = `npm start runs dure up with the example shop. Besides the options below, it takes:

  --idle             run only the cluster, without the shop
  --all-cities       import all 171,000 cities instead of a sample
  --postgres [url]   run the shop on PostgreSQL instead of a cluster (default: a temporary server)
  --kafka [brokers]  keep the shop's topics in Kafka (default: a broker from KAFKA_HOME)
  --database <service[=url]>
                     with both: give a service its own PostgreSQL (default: a temporary server)

With --postgres there is no cluster, so only --base-port, --read-only, --kafka and --database apply,
and --port <port> sets the port of the shop's page.
`

const USE_BUNDLES = new URL('use-bundles.js', import.meta.url).href
const DURE = join(root, 'bin/dure.js')
const POSTGRES_FLAGS = ['--base-port', '--port', '--read-only', '--kafka', '--database']
const EXIT_USAGE = 64
const flags = process.argv.slice(2)

if (flags.includes('--help') || flags.includes('-h')) {
  console.log(HELP)
  await run(DURE, ['up', '--help'])
} else if (flags.includes('--idle')) {
  await up(
    'data/local',
    flags.filter((flag) => flag !== '--idle'),
  )
} else {
  const postgres = takeFlag('--postgres')
  const kafka = takeFlag('--kafka')
  limitMemory()
  process.execArgv.push(`--import=${USE_BUNDLES}`)
  if (postgres.length > 0) {
    requirePostgresFlags()
    await run(generated(BUNDLES.get(SHOP), 'write-bundles.js'), ['--live', ...postgres, ...kafka, ...flags])
  } else {
    const shop = [SHOP, '--live', ...kafka, ...flags.filter((flag) => flag === '--read-only')]
    // The offsets of a consumer group belong either to the store or to Kafka, so each has its own cluster.
    const directory = kafka.length > 0 ? 'data/kafka' : 'data/local'
    if (kafka.length > 0) {
      await exitWithoutKafka(kafka[1]?.split(',') ?? [])
      // The dashboard starts before the shop's broker, so it needs the broker's address in advance.
      const port = kafka[1] === undefined ? await freePort() : undefined
      if (port !== undefined) shop.push(`--broker-port=${port}`)
      flags.push(`--kafka=${kafka[1] ?? `127.0.0.1:${port}`}`)
    }
    await up(directory, [...flags, '--', process.execPath, ...process.execArgv, ...shop])
  }
}

/** The defaults of V8, glibc and the nodes suit one busy server, but the demo has many quiet processes. */
function limitMemory() {
  process.env.NODE_OPTIONS = `--max-semi-space-size=2 --v8-pool-size=1 ${process.env.NODE_OPTIONS ?? ''}`
  // NODE_OPTIONS does not allow these flags. The shop's processes inherit them from here.
  process.execArgv.push('--heap-growing-percent=20', '--no-turbofan')
  // Optimizing the WebAssembly parser of `fetch` takes over 20 MB, which a process may never return.
  process.execArgv.push('--liftoff-only')
  process.env.MALLOC_ARENA_MAX ??= '1'
  // With a fixed threshold, glibc keeps returning large blocks to the system.
  process.env.MALLOC_MMAP_THRESHOLD_ ??= '65536'
  // See src/server/process/memory-profile.ts.
  process.env.DURE_DEMO_NODES = '1'
}

/** The flag that imports the cities, unless the user names another file. */
function importFlags() {
  const wantsAll = flags.includes('--all-cities')
  if (flags.some((flag) => /^--import(=|$)/.test(flag))) {
    if (!wantsAll) return []
    console.error('npm start: --all-cities and --import both choose the file to import: omit one of them')
    process.exit(EXIT_USAGE)
  }
  if (wantsAll) return [`--import=${ALL_CITIES}`]
  // A cluster that has all cities skips the sample, which would overwrite the user's changes to them.
  process.env.DURE_DEMO_SAMPLE_OF = ALL_CITIES
  return [`--import=${generated(SAMPLE_CITIES, 'write-cities.js')}`]
}

/** The shop checks this too, but only after the nodes have started. */
async function exitWithoutKafka(brokers) {
  const { requireKafka } = await import('../../examples/shop/demo/require-kafka.ts')
  await requireKafka(brokers).catch((error) => {
    console.error(`npm start: ${error.message}`)
    process.exit(1)
  })
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  await once(server.close(), 'close')
  return port
}

/** Exits with a message if `flags` has one that the shop does not take without a cluster. */
function requirePostgresFlags() {
  const names = flags.filter((flag) => /^-\D/.test(flag)).map((flag) => flag.split('=')[0])
  const refused = names.find((name) => !POSTGRES_FLAGS.includes(name))
  if (refused === undefined) return
  const advice = `omit it, or omit --postgres. These options apply: ${POSTGRES_FLAGS.join(', ')}`
  console.error(`npm start: ${refused} does not apply with --postgres, which runs no cluster: ${advice}`)
  process.exit(EXIT_USAGE)
}

/** Removes a flag and its optional value from `flags`, and returns them. */
function takeFlag(name) {
  const at = flags.findIndex((flag) => flag === name || flag.startsWith(`${name}=`))
  if (at === -1) return []
  if (flags[at] !== name) return [name, flags.splice(at, 1)[0].slice(name.length + 1)]
  const hasValue = flags[at + 1]?.startsWith('-') === false
  return flags.splice(at, hasValue ? 2 : 1)
}

/** The user's flags come last, so they override the defaults. */
function up(directory, args) {
  return run(DURE, [
    'up',
    '--nodes=5',
    `--directory=${join(root, directory)}`,
    ...importFlags(),
    '--key={country}/{name}/{lat},{lng}',
    ...args.filter((arg) => arg !== '--all-cities'),
  ])
}

function run(script, args) {
  process.argv.splice(1, process.argv.length, script, ...args)
  return import(pathToFileURL(script).href)
}
