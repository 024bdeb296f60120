// Runs the shell commands of the start pages and of the two-region recipe, as the pages give them. Only ports and the
// repository's URL are replaced, and CI starts a smaller cluster.
import { symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { freeBasePort, freePorts } from '../../src/proof/clusters/free-ports.ts'
import { codeBlocks, listPages, readPage, toldOutput } from '../support/pages/page.ts'
import { isLong } from '../support/size.ts'
import { systemHas } from '../support/system-features.ts'
import { Terminal } from '../support/terminal.ts'
import { packedPackage } from './packed.ts'

const ROOT = join(import.meta.dirname, '../..')
const REPOSITORY = '<URL of this repository>'
const LOCAL_CLUSTER = 'docs/start/local-cluster.md'
const QUICK_START = 'docs/start/getting-started.md'
/** In a clone, `npx dure` costs seconds of processor time, so polls use the page's quicker form. */
const DURE = 'node bin/dure.js'
const POLL = { timeout: 120_000 }

describe.runIf(systemHas('posix'))('the commands of', { timeout: 900_000 }, () => {
  test('the local cluster page work in a fresh clone', async () => {
    const port = await freeBasePort()
    const page = (await readPage(LOCAL_CLUSTER))
      .replaceAll(REPOSITORY, `'${ROOT}'`)
      .replaceAll(':8080', `:${port}`)
      .replaceAll(':7001', `:${port + 101}`)
    const [clone, start, ...lines] = commandsOf(page)
    await using terminal = new Terminal()
    // The clone has only committed files. It shares the packages, instead of installing them again.
    await terminal.run(clone!)
    await symlink(join(ROOT, 'node_modules'), join(terminal.directory, 'node_modules'))
    const smaller = isLong ? '' : '--nodes 3'
    await terminal.start(`${start} -- --base-port ${port} --otlp-port 0 ${smaller}`).printed('Ctrl-C stops')
    await savePrograms(page, terminal)
    await writeFile(join(terminal.directory, 'places.jsonl'), '{ "id": "home", "name": "Gongju" }\n')

    let output = ''
    for (const line of lines) {
      if (line.startsWith('npx dure watch')) await expectToWatch(line, terminal)
      // It fails while the shop's new partitions are electing their leaders.
      else if (line === 'npx dure status')
        await expect.poll(() => terminal.run(`${DURE} status`), POLL).toContain('leader')
      else output += `${await terminal.run(line)}\n`
    }
    expect(output).toContain(toldOutput(page))
    expect(output).toContain('"cluster_size"')
    expect(output.match(/^KR\//gm)).toHaveLength(20)
    expect(await terminal.run(`${DURE} get home`)).toContain('Gongju')
  })

  test('the quick start leave one job waiting', async () => {
    // install-methods/ covers the git URL, which would build the package again.
    const page = (await readPage(QUICK_START)).replace(`git+${REPOSITORY}`, `'${await packedPackage()}'`)
    await using terminal = new Terminal()
    let output = ''
    // The last sections are about the examples of other chapters.
    for (const line of commandsOf(page.slice(0, page.indexOf('## Trying the other chapters')))) {
      if (line.startsWith('node ')) await savePrograms(page, terminal)
      if (line !== 'npx dure postgres') output = await terminal.run(line)
      else await terminal.start(`${line} --port ${(await freePorts(1))[0]}`).printed('postgres://')
    }
    expect(output).toMatch(/^mails +1 +0 +0 +0 /m)
  })

  test('the two-region recipe replicate a key, and pause and resume the link', async () => {
    const page = await readPage('docs/stores/links.md')
    // Later sections need other machines.
    const lines = commandsOf(page.slice(0, page.indexOf('## After a restore')))
    // Both clusters move by the same distance, so ports that collide on the page also collide here.
    const basePort = /(?<=--base-port )\d+/
    const distance = (await freeBasePort(400)) - Number(basePort.exec(page))
    await using terminal = new Terminal()
    await terminal.run(`npm init -y && npm install --prefer-offline --no-audit '${await packedPackage()}'`)
    expect(lines).toContainEqual(expect.stringMatching(/^npx dure get/))
    for (const line of lines) {
      if (line.startsWith('npx dure up')) {
        const moved = line.replace(basePort, (port) => `${Number(port) + distance}`)
        await terminal.start(`${moved} --otlp-port 0`).printed('Ctrl-C stops')
      } else if (line.startsWith('npx dure get')) {
        await expect.poll(() => terminal.run(line), POLL).toMatch(/^40$/m)
      } else {
        await terminal.run(line)
      }
    }
  })
})

test('no start page has other commands', async () => {
  // test/package/stacks runs the commands of this section.
  const withoutStacks = (page: string) => page.replace(/^## Bundlers and runtimes$.*?(?=^## |(?!.))/ms, '')
  const commandsIn = async (paths: readonly string[]) =>
    new Set((await Promise.all(paths.map(readPage))).map(withoutStacks).flatMap(commandsOf))
  // without-native-code.system.test.ts runs this one.
  const install = 'npm install --omit=optional ./dure-<version>.tgz pg'
  const tested = await commandsIn([LOCAL_CLUSTER, QUICK_START])
  expect(await commandsIn(listPages('docs/start'))).toEqual(tested.add(install))
})

/** The commands in `sh` blocks, and after the `$` prompts of transcripts, without their comments. */
function commandsOf(page: string): string[] {
  return codeBlocks(page)
    .flatMap(({ language, code }) => code.match(language === 'sh' ? /^[^\s#-].*/gm : /(?<=^\$ ).*/gm) ?? [])
    .map((line) => line.replace(/ +# .*/, ''))
}

async function savePrograms(page: string, { directory }: Terminal): Promise<void> {
  for (const [, name, code] of page.matchAll(/Save this as `(.+?)`.*?^```js\n(.*?)^```/gms))
    await writeFile(join(directory, name!), code!)
}

/** Repeats the write, because the watch may not have begun. */
async function expectToWatch(line: string, terminal: Terminal): Promise<void> {
  const watch = terminal.start(line)
  await expect.poll(() => terminal.run(`${DURE} put KR/new 1`).then(watch.output), POLL).toContain('KR/new')
  await watch.interrupt()
  expect(watch.output()).toContain('--from')
}
