import { sweep } from './sweep.ts'

sweep(/^consumer/)
