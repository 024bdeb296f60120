import { execFile, execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, realpathSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { isInContext, ROOT, readContainerfile, trackedFiles } from './build-context.ts'

export interface Image {
  /** The directory that holds the image's own files. */
  readonly root: string
  readonly workingDirectory: string
  readonly uid: number
  /** The program that receives a service's `command`, unless the service has its own `entrypoint`. */
  readonly entrypoint: readonly string[]
  /** Options of bubblewrap that add programs of this machine. */
  readonly mounts: readonly string[]
}

/** The user `node` of the Node images. */
export const USER_ID = 1000
export const PATH = '/opt/tools/bin:/opt/node:/usr/sbin:/usr/bin:/bin'

const SYSTEM = ['/usr', '/bin', '/lib', '/lib64', '/etc/alternatives', '/etc/ssl', '/etc/nsswitch.conf']

/** Stands for a base image: an empty directory, with this machine's system programs and `mounts`. */
export function baseImage(parent: string, mounts: readonly string[]): Image {
  const root = mkdtempSync(join(parent, 'image-'))
  for (const name of ['etc', 'tmp', 'opt/node']) mkdirSync(join(root, name), { recursive: true })
  execFileSync('chmod', ['1777', join(root, 'tmp')])
  writeFileSync(
    join(root, 'etc/passwd'),
    `root:x:0:0::/root:/bin/sh\nnode:x:${USER_ID}:${USER_ID}::/tmp:/bin/sh\n`,
  )
  execFileSync('chmod', ['755', root])
  const system = SYSTEM.flatMap((path) => ['--ro-bind-try', path, path])
  return { root, workingDirectory: '/', uid: 0, entrypoint: [], mounts: [...system, ...mounts] }
}

/** The options of bubblewrap that enter the image. */
export const enter = ({ root, mounts, workingDirectory }: Image): string[] => [
  ...['--bind', root, '/', '--dev', '/dev', '--unshare-pid', '--proc', '/proc', '--die-with-parent'],
  ...mounts,
  ...['--chdir', workingDirectory],
]

function nodeImage(parent: string): Image {
  const npm = realpathSync(execFileSync('sh', ['-c', 'command -v npm'], { encoding: 'utf8' }).trim())
  const image = baseImage(parent, [
    ...['--ro-bind', process.execPath, '/opt/node/node'],
    ...['--ro-bind', dirname(dirname(npm)), '/opt/npm'],
  ])
  execFileSync('ln', ['-s', '/opt/npm/bin/npm-cli.js', join(image.root, 'opt/node/npm')])
  return image
}

/** Carries out a Containerfile on the files of a fresh clone. Its `RUN` steps use this machine's network. */
export async function buildImage(containerfile: string, parent: string): Promise<Image> {
  const context = mkdtempSync(join(parent, 'context-'))
  for (const path of trackedFiles().filter(isInContext)) cpSync(join(ROOT, path), join(context, path))
  const stages = new Map<string | undefined, string>([[undefined, context]])
  let image!: Image
  for (const { name, text } of readContainerfile(containerfile)) {
    if (name === 'FROM') {
      image = nodeImage(parent)
      stages.set(/ AS (\w+)/.exec(text)?.[1] ?? '', image.root)
    } else if (name === 'WORKDIR') {
      mkdirSync(join(image.root, text))
      image = { ...image, workingDirectory: text }
    } else if (name === 'COPY') copy(stages.get(/--from=(\w+)/.exec(text)?.[1])!, image, text)
    else if (name === 'RUN') await run(image, text)
    else if (name === 'USER' && text === 'node') image = { ...image, uid: USER_ID }
    else throw new Error(`${name} ${text} is not supported: add it to test/deploy/compose/image.ts`)
  }
  return image
}

function copy(from: string, { root, workingDirectory }: Image, text: string): void {
  const sources = text.split(' ').filter((word) => !word.startsWith('--'))
  const target = join(root, resolve(workingDirectory, sources.pop()!))
  for (const source of sources.map((path) => join(from, path))) {
    const isIntoDirectory = text.endsWith('/') && statSync(source).isFile()
    cpSync(source, isIntoDirectory ? join(target, basename(source)) : target, { recursive: true })
  }
}

async function run(image: Image, command: string): Promise<void> {
  const network = ['/etc/hosts', '/etc/resolv.conf'].flatMap((path) => ['--ro-bind', path, path])
  await promisify(execFile)('bwrap', [...enter(image), ...network, 'sh', '-c', command], {
    env: { PATH, HOME: '/root', NODE_EXTRA_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS },
    maxBuffer: Infinity,
  })
}
