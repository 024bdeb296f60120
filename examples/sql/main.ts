/** Replicas and shards on SQL servers: `npm run example:sql`. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { open } from 'dure'
import { onMysql } from './mysql.ts'
import { Narrator } from './narrator.ts'
import { readOptions } from './options.ts'
import { showProducts } from './products.ts'
import { showReplicas } from './replicas.ts'
import { onMariadb, onPostgres } from './servers.ts'
import { showShards } from './shards.ts'

const { language, mariadb, urls } = readOptions()
const narrator = new Narrator(language)

// By default, Ctrl-C would end the process without its `exit` listeners, which remove temporary files.
process.on('SIGINT', () => process.exit(130)).on('SIGTERM', () => process.exit(143))

await using cleanup = new AsyncDisposableStack()
const directory = mkdtempSync(join(tmpdir(), 'dure-example-'))
process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
const dure = cleanup.use(await open({ directory }))

const kind = urls.length > 0 ? 'mysql' : mariadb ? 'mariadb' : 'postgres'
narrator.introduce(kind)
const setup = await { postgres: onPostgres, mariadb: onMariadb, mysql: onMysql }[kind](dure, urls)
cleanup.use(setup.servers)

await showReplicas(dure, setup, narrator)
await showShards(dure, cleanup.use(await setup.sharded(['a', 'b', 'c'])), narrator)
await showProducts(dure, cleanup.use(await setup.sharded(['x', 'y', 'z'], 'catalogue')), narrator)
narrator.end()
