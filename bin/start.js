// `npm start`: installs what is missing, and runs the demo under Node 24 or later.
import { join } from 'node:path'
import { launch } from './launch.js'
import { root } from './paths.js'

await launch(join(root, 'bin/demo.js'), process.argv.slice(2), { startsOften: true })
