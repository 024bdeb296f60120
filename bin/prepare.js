// What npm runs when Dure is installed from its sources, by a git URL or a folder: they come without dist/, and the program that
// installs them needs it. The checkout's own `npm ci` only needs the page bundles. Plain JavaScript for any Node from 20 on.
import { realpathSync } from 'node:fs'
import { join } from 'node:path'
import { ensurePagesBuilt, launch } from './launch.js'
import { root } from './paths.js'

const { npm_config_local_prefix: project, npm_config_global: isGlobal, npm_command: command } = process.env
const isOwnInstall = project !== undefined && realpathSync(project) === realpathSync(root)
const isForOthers = isGlobal === 'true' || command === 'link'
// `npm pack` and `npm publish` have built by `prepack`.
const isBuilt = command === 'pack' || command === 'publish'

if (!isBuilt && (!isOwnInstall || isForOthers)) await launch(join(root, 'bin/build.js'), [])
else ensurePagesBuilt()
