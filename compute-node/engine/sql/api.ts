/** The part of the lexer and the definitions that `client/features/migrate` uses. None of it loads SQLite. */
export { type ForeignKey, foreignKeyOf, foreignKeysQuery, hasAction } from './foreign-keys.ts';
export { foldName, isInternalName, isSameName, quoted } from './names.ts';
export { pragmaOf } from './pragma-statement.ts';
export { indexCommandOf, type RowStatement, rowStatementOf, simpleSelectOf } from './row-statements.ts';
export { isTemporary, type SchemaStatement, schemaStatementOf } from './schema-statement.ts';
export { StatementEnd, statementsIn, statementTokens } from './script.ts';
export { hasKeyword, keywordOf, literalsOf, namesIn } from './syntax.ts';
export { changesExistingRows } from './text.ts';
export { type Token, tokenAt } from './tokens.ts';
export { transactionEffect } from './transaction-statement.ts';
export { shadowTest, VIRTUAL_TABLES } from './virtual-table-definition.ts';
export { firstWords, isBlank, skipBlank, verbOf } from './words.ts';
