import type { Theme } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { LiveFigure } from './live-figure.ts'
import { useMovedSections } from './moved-sections.ts'
import './style.css'
import './home.css'
import './figure.css'

export default {
  extends: DefaultTheme,
  setup: useMovedSections,
  enhanceApp({ app }) {
    app.component('LiveFigure', LiveFigure)
  },
} satisfies Theme
