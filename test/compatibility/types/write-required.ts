/**
 * Records the required members of a release's public types: `node bin/run.js test/compatibility/types/write-required.ts d0fd73ef`
 *
 * It needs the commit in the clone's history.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { entriesOf } from '../../support/project/read-names.ts'
import { checkOut } from '../../support/releases/check-out.ts'
import { readRequired } from './read-required.ts'

const [commit] = process.argv.slice(2)
if (commit === undefined) throw new Error('name a commit: write-required.ts d0fd73ef')

using checkout = checkOut(commit)
const settings = join(checkout.directory, 'entries.json')
const include = entriesOf(checkout.directory).map(([, file]) => file)
writeFileSync(settings, JSON.stringify({ extends: './tsconfig.json', include }))

const required = Object.entries(readRequired(checkout.directory, settings))
const directory = join(import.meta.dirname, 'testdata')
mkdirSync(directory, { recursive: true })
writeFileSync(join(directory, `${commit}.txt`), required.map((line) => `${line.flat().join(' ')}\n`).join(''))
