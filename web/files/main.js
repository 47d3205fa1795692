// The page of a running node.

import { Application } from "./application.js";
import { Live } from "./live.js";
import { Model } from "./model.js";
import { startSearch } from "./search.js";
import { startToken } from "./token.js";
import { Transaction } from "./transaction.js";
import { Views } from "./views.js";

startToken();
const model = new Model(), views = new Views();
const live = new Live(model, views.changed);
const transaction = new Transaction(model, live, views.changed, height => views.block.choose(height));
views.places.tx = name => {
	transaction.show(name);
	views.turnTo("transaction");
};
views.start(model, live, transaction, new Application(model));
startSearch(model);
setInterval(() => document.hidden || views.changed(), 1000); // "3 s ago" grows old by itself
