// Every page works without scripts, except for uploads. These keep pages current, and save clicks.

import { showChartValues } from "./chart.js";
import { addControls } from "./controls.js";
import { keepForms } from "./forms.js";
import { followRecords } from "./records.js";
import { keepCurrent } from "./refresh.js";
import { sendUploads } from "./upload.js";

addControls();
keepForms();
keepCurrent();
showChartValues();
followRecords();
sendUploads();
