import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { systemHas } from '../support/system-features.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { contextOf, ROOT, readContainerfile, trackedFiles } from './compose/build-context.ts'

/** Runs the `RUN` step that contains `word` beside the files. `npm` and `chown` only record their arguments. */
function runStep(containerfile: string, word: string, files: readonly string[] = [], version?: string) {
  const directory = temporaryDirectory('image')
  for (const name of files) writeFileSync(join(directory, name), '')
  if (version !== undefined) writeFileSync(join(directory, 'package.json'), JSON.stringify({ version }))
  const { text } = readContainerfile(join(ROOT, containerfile)).find(
    ({ name, text }) => name === 'RUN' && text.includes(word),
  )!
  const standIns = ['npm', 'chown'].map((name) => `${name}() { echo ${name} "$@" >>calls; }`)
  const script = ['umask 022', ...standIns, text.replaceAll(' /', ' ./')].join('\n')
  const { status, stderr } = spawnSync('sh', ['-c', script], { cwd: directory, encoding: 'utf8' })
  const calls = existsSync(join(directory, 'calls')) ? readFileSync(join(directory, 'calls'), 'utf8') : ''
  return { directory, status, stderr, calls }
}

describe.runIf(systemHas('posix'))('the build steps', () => {
  const fromTarball = trackedFiles().filter(
    (path) => path.endsWith('Containerfile') && /^COPY dure-/m.test(readFileSync(join(ROOT, path), 'utf8')),
  )

  test("the node's image and the shop's are built from a tarball", () => {
    expect(fromTarball).toEqual(['deploy/Containerfile', 'examples/shop/Containerfile'])
  })

  test.each(fromTarball)('%s installs the only tarball', (path) => {
    expect(runStep(path, 'npm install', ['dure-0.10.0.tgz'])).toMatchObject({
      status: 0,
      calls: expect.stringMatching(/npm install.* \.\/dure-0\.10\.0\.tgz/),
    })
  })

  test.each(['0.9.0', '0.10.0'])(
    "the node's image holds %s if that is the version of the checkout",
    (version) => {
      const tarballs = ['dure-0.10.0.tgz', 'dure-0.9.0.tgz']
      const { status, calls, directory } = runStep('deploy/Containerfile', 'npm install', tarballs, version)
      expect([status, calls]).toEqual([0, `npm install --omit=dev ./dure-${version}.tgz\n`])
      // npm would take the checkout's file for that of the image.
      expect(existsSync(join(directory, 'package.json'))).toBe(false)
    },
  )

  test.each(fromTarball)('%s refuses several tarballs if no version chooses one, and names them', (path) => {
    expect(runStep(path, 'npm install', ['dure-0.10.0.tgz', 'dure-0.9.0.tgz'])).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('found dure-0.10.0.tgz dure-0.9.0.tgz: delete them'),
      calls: '',
    })
  })

  test.each(['deploy/Containerfile', 'deploy/compose/Containerfile'])(
    'in %s, only the user of the node can enter /data',
    (path) => {
      const { directory, calls } = runStep(path, ' /data')
      expect(statSync(join(directory, 'data')).mode & 0o777).toBe(0o700)
      expect(calls).toContain('chown node ./data')
    },
  )
})

test("the shop's build context has its sources and the tarball, but no data, backups or keys", () => {
  const isInContext = contextOf(join(ROOT, 'examples/shop'))
  const wanted = trackedFiles().flatMap((path) => /^examples\/shop\/(.*)/.exec(path)?.[1] ?? [])
  expect([...wanted, 'dure-1.2.3.tgz'].filter((path) => !isInContext(path))).toEqual([])
  const unwanted = ['data/local/node-1/identity', 'snapshot.dure', 'certificates/authority.key', '.env']
  expect(unwanted.filter(isInContext)).toEqual([])
})
