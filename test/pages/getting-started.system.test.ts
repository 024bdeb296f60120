import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { codeBlocks, readPage } from '../support/pages/page.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const importSources = new URL('../support/releases/import-sources.ts', import.meta.url).href

test('the programs of the quick start print what the page shows', async () => {
  const page = await readPage('docs/start/getting-started.md')
  const programs = codeBlocks(page).filter(({ language }) => language === 'js')
  const names = [...page.matchAll(/Save this as `(.+?)`/g)].map(([, name]) => name!)
  await using cleanup = new AsyncDisposableStack()
  const cwd = temporaryDirectory('page')
  await symlink(join(import.meta.dirname, '../../node_modules'), join(cwd, 'node_modules'))
  for (const [index, name] of names.entries()) await writeFile(join(cwd, name), programs[index]!.code)
  const main = join(import.meta.dirname, '../../src/cli/main.ts')
  const server = promisify(execFile)(process.execPath, [main, 'postgres', '--port', '0'], { cwd })
  cleanup.defer(async () => {
    server.child.kill('SIGINT')
    await server
  })
  await Promise.race([once(server.child.stdout!, 'data'), server])
  const urlFile = /DATABASE_URL=\$\(cat (.+)\)/.exec(page)![1]!
  const env = { ...process.env, DATABASE_URL: (await readFile(join(cwd, urlFile), 'utf8')).trim() }
  const node = (...args: string[]) =>
    promisify(execFile)(process.execPath, ['--import', importSources, ...args], { cwd, env })

  const command = '$ node signup.mjs alice@example.com\n'
  const first = await node('signup.mjs', 'alice@example.com')
  const second = await node('signup.mjs', 'alice@example.com')
  expect(page).toContain(`${command}${first.stdout}${command}${second.stdout}$ `)

  const worker = node('worker.mjs')
  worker.child.stdout!.once('data', () => worker.child.kill('SIGINT'))
  const { stdout, stderr } = await worker
  expect(codeBlocks(page)).toContainEqual({ language: 'text', code: stdout })
  expect(stderr).toContain('the mail server is busy')
})
