import { isTest, type SourceFile } from '../../../support/project/source-file.ts'

const HOME = 'src/runtime/node/platform/private-files.ts'

/** What can create a file or a directory. `mkdtemp` is always private. */
const CREATING =
  /^(\*|default|promises|createWriteStream|(appendFile|copyFile|cp|mkdir|open|writeFile)(Sync)?)$/

/** The files and folders that may use those functions directly, each with its reason. */
const exceptions: Readonly<Record<string, string>> = {
  'src/cli/certificates/create-certificates.ts':
    'certificates are public, and keys are not for a group either',
  'src/cli/child-process/child-launcher.ts': 'a Maelstrom run holds generated data',
  'src/cli/init/': 'source files',
  'src/cli/maelstrom/messages-file.ts': 'a Maelstrom run holds generated data',
  'src/cli/postgres/': 'it sets the modes that PostgreSQL requires',
  'src/cli/user/first-user.ts': 'a hash of a random token, which a node reads as another user',
  'src/engines/postgres/stores/libpq-connection.ts': 'public certificates, in a temporary directory',
  'src/proof/clusters/': 'servers for tests, with generated data',
  'src/proof/runs/store/': 'histories and reports hold generated data, and are made to be shared',
  'src/runtime/node/disk/direct-appends.ts': 'it opens existing files',
  'src/runtime/node/disk/node-disk.ts': 'it passes privateDirectoryMode to the callback API',
  'src/runtime/node/disk/node-file.ts': 'it passes privateFileMode to the callback API',
  'src/runtime/node/disk/read-chunks.ts': 'it opens existing files',
  'src/runtime/node/platform/files.ts': 'it opens existing files',
  'src/runtime/node/programs/find-postgres.ts': 'it copies programs',
  'src/transfer/backup/create-store.ts': 'cp keeps the modes of private tables',
}

/** A new file or directory is private, unless `exceptions` says why not. Nothing changes the umask. */
export function checkPrivateFiles(files: readonly SourceFile[]): string[] {
  return files
    .filter(({ path }) => path.startsWith('src/') && !isTest(path) && path !== HOME)
    .flatMap((file) => [...creatingImports(file), ...umaskCalls(file)])
}

function creatingImports({ path, imports }: SourceFile): string[] {
  if (Object.keys(exceptions).some((start) => path.startsWith(start))) return []
  return imports
    .filter(({ from, typeOnly }) => !typeOnly && /^(node:)?fs(\/promises)?$/.test(from))
    .flatMap(({ names, line }) =>
      names
        .filter((name) => CREATING.test(name))
        .map((name) => `${path}:${line} imports ${name}; create files and directories through ${HOME}`),
    )
}

const umaskCalls = ({ path, members }: SourceFile): string[] =>
  members
    .filter(({ name }) => name === 'umask')
    .map(({ line }) => `${path}:${line} uses the umask, which belongs to the application; use ${HOME}`)
