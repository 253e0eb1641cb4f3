import js from '@eslint/js';
import globals from 'globals';

export default [
  js.configs.recommended,
  { files: ['ctl/console/**', 'integration/testdata/**'], languageOptions: { globals: globals.browser } },
  { ignores: ['ctl/console/static/**'], languageOptions: { globals: globals.node } },
];
