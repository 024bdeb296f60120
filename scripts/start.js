// `npm start`: installs and builds what is missing, and runs the demo.
import { join } from 'node:path'
import { keepCompiledCode, launch } from './launch.js'

keepCompiledCode()
await launch(join(import.meta.dirname, 'demo/main.js'), process.argv.slice(2))
