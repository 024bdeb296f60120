import pg from 'pg'
import { onTestFinished } from 'vitest'
import { type Dure, type OpenWorkers, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { ask } from './ask.ts'

let databaseCount = 0

/** Creates a database with these default settings, and returns its URL. */
export async function createDatabase(
  serverUrl: string,
  { template = 'template1', ...settings }: Readonly<Record<string, string>> = {},
): Promise<string> {
  const name = `test_${++databaseCount}`
  await ask(serverUrl, `create database ${name} template ${template}`)
  for (const [setting, value] of Object.entries(settings))
    await ask(serverUrl, `alter database ${name} set ${setting} = '${value}'`)
  return serverUrl.replace(/postgres$/, name)
}

/** A `pg` client that ends with the test. */
export async function connect(url: string): Promise<pg.Client> {
  const client = new pg.Client(url)
  // Some tests terminate its session, and its next query reports that.
  client.on('error', () => {})
  await client.connect()
  onTestFinished(() => client.end())
  return client
}

/** A Dure that closes with the test. */
export async function openOn(
  url: string,
  { schema = 'dure', ...options }: OpenWorkers & { schema?: string } = {},
): Promise<Dure> {
  const dure = await open({ engine: postgres({ url, schema }), ...options })
  onTestFinished(() => dure.close())
  return dure
}
